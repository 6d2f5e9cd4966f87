variable "name" {
  description = "The cluster's name. The nodes are NAME-1 to NAME-3."
  type        = string
  default     = "keepmesh"

  validation {
    condition     = can(regex("^[a-z][a-z0-9-]{0,31}$", var.name))
    error_message = "The name must have at most 32 lowercase letters, digits and hyphens, and start with a letter."
  }
}

variable "vpc_id" {
  description = "The VPC of the subnets and the route tables."
  type        = string
}

variable "subnet_ids" {
  description = "Three subnets in different zones. Changing an entry replaces its machine, so change one at a time."
  type        = list(string)

  validation {
    condition     = length(var.subnet_ids) == 3
    error_message = "Give exactly three subnets, one for each node."
  }
}

variable "route_table_ids" {
  description = "The clients' route tables. They must have no inline routes, or the next apply deletes the module's route. Add new ones at the end, and push the new cloud_address line."
  type        = list(string)

  validation {
    condition     = length(var.route_table_ids) > 0
    error_message = "Give at least one route table."
  }
}

variable "floating_address" {
  description = "An IPv4 address outside the VPC's ranges. A running cluster learns of a change only by a push."
  type        = string
  default     = "192.168.100.1"

  validation {
    condition     = can(cidrnetmask("${var.floating_address}/32"))
    error_message = "The floating address must be an IPv4 address without a prefix length, such as 192.168.100.1."
  }
}

variable "ami" {
  description = "An image with systemd, cloud-init, curl, iproute2 and the AWS CLI."
  type        = string
}

variable "package_url" {
  description = "The URL of keepmesh's deb or rpm, whichever the image needs. Root installs it, so use HTTPS."
  type        = string

  validation {
    condition     = can(regex("^[a-z]+://[^'[:space:]]+$", var.package_url))
    error_message = "The package's URL needs a scheme, and must contain no space or single quote."
  }
}

variable "key_parameter" {
  description = "The name of an existing SSM parameter with the cluster key. With your own KMS key, allow the role kms:Decrypt."
  type        = string

  validation {
    condition     = can(regex("^[A-Za-z0-9_./-]+$", var.key_parameter))
    error_message = "Give the parameter's name, such as /keepmesh/key, and not its ARN or its value."
  }
}

variable "instance_type" {
  description = "The type of new machines."
  type        = string
  default     = "t3.small"
}

variable "key_name" {
  description = "The EC2 key pair of new machines, for SSH."
  type        = string
  default     = null
}

variable "security_group_ids" {
  description = "More security groups for the machines, which admit your clients and SSH."
  type        = list(string)
  default     = []
}
