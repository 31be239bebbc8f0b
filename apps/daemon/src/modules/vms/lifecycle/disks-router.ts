// The tRPC and REST routes for the disks of a VM. They are part of the router `vms`.

import {
  AddVmDiskInputSchema,
  DeleteVmDiskInputSchema,
  EditVmDiskInputSchema,
  VmDiskInputSchema,
} from '@quorate/core/api/vm-disks';
import { VmChangeSchema, VmTaskSchema } from '@quorate/core/api/vms';
import type { RestMeta } from '../../../platform/rpc/init';
import { operatorProcedure, toMutationContext } from '../../../platform/rpc/procedures';
import { BY_NAME } from '../../resources/admission/route-rules';

const DISKS_PATH = '/v1/vms/{name}/disks';
const DISK_PATH = `${DISKS_PATH}/{disk}`;

const procedure = (method: RestMeta['method'], path: RestMeta['path'], summary: string) =>
  operatorProcedure.meta({ project: BY_NAME, rest: { method, path, status: 202, tag: 'vms', summary } });

export const diskRoutes = {
  addDisk: procedure('POST', DISKS_PATH, 'Create a disk and attach it to a running or stopped VM')
    .input(AddVmDiskInputSchema.strict())
    .output(VmTaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.addDisk(input, toMutationContext(ctx, signal))),
  editDisk: procedure('PATCH', DISK_PATH, 'Change the settings of a VM disk')
    .input(EditVmDiskInputSchema.strict())
    .output(VmChangeSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.editDisk(input, toMutationContext(ctx, signal))),
  detachDisk: procedure('POST', `${DISK_PATH}/detach`, 'Detach a disk, which the VM keeps as an unused disk')
    .input(VmDiskInputSchema.strict())
    .output(VmChangeSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.detachDisk(input, toMutationContext(ctx, signal))),
  attachDisk: procedure('POST', `${DISK_PATH}/attach`, 'Attach an unused disk of a VM again')
    .input(VmDiskInputSchema.strict())
    .output(VmChangeSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.attachDisk(input, toMutationContext(ctx, signal))),
  deleteDisk: procedure('DELETE', DISK_PATH, 'Delete an unused disk of a VM and its data')
    .input(DeleteVmDiskInputSchema.strict())
    .output(VmTaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.deleteDisk(input, toMutationContext(ctx, signal))),
};
