output "floating_address" {
  description = "The address that clients use."
  value       = var.floating_address
}

output "instance_ids" {
  description = "The machines, in the order of the subnets."
  value       = aws_instance.node[*].id
}

output "private_ips" {
  description = "The machines' own addresses, which their replacements keep."
  value       = aws_network_interface.node[*].private_ip
}

output "role_name" {
  description = "The machines' role, to which you can attach more policies."
  value       = aws_iam_role.node.name
}

output "security_group_id" {
  description = "The machines' security group, which the rules of your backends can admit."
  value       = aws_security_group.cluster.id
}
