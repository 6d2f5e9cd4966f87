version: 2
updates:
  - package-ecosystem: gomod
    directories: [/, /deploy/client, /deploy/packages, /.ci/apidiff]
    schedule:
      interval: weekly
    groups:
      modules:
        patterns: ["*"]
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
