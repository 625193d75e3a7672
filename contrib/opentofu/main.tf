# SPDX-License-Identifier: GPL-2.0
# A group, a tier with its rules, a vport and the settings of VMs, by the generic REST provider.
# See README.md.

terraform {
  required_providers {
    restapi = { source = "Mastercard/restapi", version = "~> 3.0" }
  }
}

variable "server" { type = string }
variable "ca_file" { type = string }
variable "token" {
  type      = string
  sensitive = true
}

# By the VM's name, as in { db1 = { tags = { app = "db" }, learning = "on" } }.
variable "vms" {
  type    = any
  default = {}
}

provider "restapi" {
  uri          = "${var.server}/api/v1"
  root_ca_file = var.ca_file
  headers      = { Authorization = "Bearer ${var.token}" }
  id_attribute = "name"
}

resource "restapi_object" "office" {
  path = "/groups"
  data = jsonencode({ name = "office", members = ["10.20.0.0/16"] })
}

resource "restapi_object" "shop" {
  path = "/tiers"
  data = jsonencode({ name = "shop" })
}

# All rules of the tier, in their order. The references give the order of creation and removal.
resource "restapi_object" "shop_rules" {
  path          = "/rule-lists"
  create_method = "PUT"
  create_path   = "/rule-lists/{id}"
  data = jsonencode({
    name = restapi_object.shop.id
    rules = [
      { name = "no-guests", text = "drop in from 10.20.9.0/24" },
      {
        name = "web-in"
        text = "allow in from ${restapi_object.office.id} to tag app=web service https"
      },
    ]
  })
}

resource "restapi_object" "web1" {
  path = "/vports"
  data = jsonencode({
    name = "web1"
    macs = ["02:00:00:00:77:01"]
    ips  = ["10.77.0.1"]
    tags = { app = "web" }
  })
}

# These VMs exist already. Destroying the resource hands their settings back to the platform.
resource "restapi_object" "vm" {
  for_each      = var.vms
  path          = "/vms"
  create_method = "PUT"
  create_path   = "/vms/{id}"
  data          = jsonencode(merge(each.value, { name = each.key }))
}
