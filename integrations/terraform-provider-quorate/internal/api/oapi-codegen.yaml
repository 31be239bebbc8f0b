# The configuration of "npm run generate:provider".
package: api
generate:
  models: true
  client: true
output-options:
  nullable-type: true
  skip-response-body-getters: true
  skip-client-response-content-type: true
  type-mapping:
    integer:
      default: { type: int64 }
    number:
      default: { type: float64 }
  include-operation-ids:
    - imageCatalogs.list
    - images.add
    - images.delete
    - images.get
    - images.update
    - jobs.wait
    - loadBalancers.create
    - loadBalancers.delete
    - loadBalancers.get
    - loadBalancers.update
    - networks.create
    - networks.delete
    - networks.get
    - networks.setRules
    - resources.images.update
    - resources.networks.update
    - resources.vms.update
    - securityGroups.create
    - securityGroups.delete
    - securityGroups.get
    - securityGroups.update
    - vms.addDisk
    - vms.attachDisk
    - vms.create
    - vms.delete
    - vms.detachDisk
    - vms.edit
    - vms.editDisk
    - vms.get
    - vms.migrate
    - vms.resize
    - vms.setCloudInit
    - vms.start
    - vms.stop
    - vms.wait
