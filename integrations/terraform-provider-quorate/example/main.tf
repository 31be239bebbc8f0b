# Two web VMs behind a load balancer, and a database VM that only the web VMs can reach. See docs/guides/opentofu.md.
terraform {
  required_providers {
    quorate = { source = "quorate.internal/quorate/quorate" }
  }
}

# The provider reads QUORATE_ENDPOINTS, QUORATE_TOKEN, QUORATE_CA_FINGERPRINT and QUORATE_PROJECT.
provider "quorate" {}

variable "image" {
  type    = string
  default = "debian/13"
}

variable "memory_mib" {
  type    = number
  default = 1024
}

variable "ssh_keys" {
  type    = list(string)
  default = []
}

resource "quorate_network" "app" {
  name = "app"
}

resource "quorate_security_group" "db" {
  name     = "db"
  selector = "app=db"
  inbound = [
    { protocol = "tcp", ports = ["5432"], peer = { type = "selector", selector = "app=web" } },
    { protocol = "tcp", ports = ["22"], peer = { type = "proxy" }, description = "quorate ssh" },
  ]
}

resource "quorate_vm" "web" {
  count      = 2
  name       = "web${count.index + 1}"
  labels     = { app = "web" }
  memory_mib = var.memory_mib
  disks      = { 0 = { image = var.image } }
  nics       = [{ network = quorate_network.app.name }]
  placement  = { preferred_anti_affinity = ["app=web"] }
  cloud_init = {
    ssh_keys  = var.ssh_keys
    user_data = "#cloud-config\npackages: [nginx]\n"
  }
}

resource "quorate_vm" "db" {
  name       = "db"
  labels     = { app = "db" }
  memory_mib = var.memory_mib
  disks = {
    0 = { image = var.image }
    1 = { size_mib = 4096 }
  }
  nics       = [{ network = quorate_network.app.name }]
  cloud_init = { ssh_keys = var.ssh_keys }

  # The rules must exist before the VM starts.
  depends_on = [quorate_security_group.db]
}

resource "quorate_load_balancer" "web" {
  name              = "web"
  network           = quorate_network.app.name
  selector          = "app=web"
  port              = 80
  health_check_path = "/"
}

output "load_balancer_address" {
  value = quorate_load_balancer.web.address
}

output "database_address" {
  value = quorate_vm.db.nics[0].address
}
