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
    - images.create
    - images.delete
    - images.get
    - images.setMetadata
    - images.update
    - jobs.wait
    - loadBalancers.create
    - loadBalancers.delete
    - loadBalancers.get
    - loadBalancers.update
    - networks.create
    - networks.delete
    - networks.get
    - networks.setMetadata
    - networks.update
    - securityGroups.create
    - securityGroups.delete
    - securityGroups.get
    - securityGroups.update
    - vms.addDisk
    - vms.attachDisk
    - vms.checkCloudInit
    - vms.create
    - vms.delete
    - vms.detachDisk
    - vms.editDisk
    - vms.get
    - vms.migrate
    - vms.resize
    - vms.setCloudInit
    - vms.setMetadata
    - vms.start
    - vms.stop
    - vms.update
    - vms.wait
