# /etc/kubernetes/manifests/keepmesh.yaml. This pod has not been run on Kubernetes.
apiVersion: v1
kind: Pod
metadata:
  name: keepmesh
  namespace: kube-system
spec:
  hostNetwork: true
  priorityClassName: system-node-critical
  containers:
    - name: keepmesh
      image: keepmesh # replace this with the name under which you loaded or published the image
      imagePullPolicy: IfNotPresent
      securityContext:
        capabilities:
          drop: [ALL]
          # SYS_ADMIN lets the gate run before the tcx programs of a network plugin such as Cilium.
          add: [NET_ADMIN, NET_RAW, BPF, SYS_ADMIN, SYS_NICE, IPC_LOCK]
      volumeMounts:
        - {name: configuration, mountPath: /etc/keepalived, readOnly: true}
  volumes:
    - name: configuration
      hostPath: {path: /etc/keepalived, type: Directory}
