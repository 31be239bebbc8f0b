import {
  CloneVmInputSchema,
  CreateVmInputSchema,
  DeleteVmInputSchema,
  EditVmInputSchema,
  GrowVmInputSchema,
  ListVmsInputSchema,
  ListVmsOutputSchema,
  MoveVmInputSchema,
  NamedVmSchema,
  RebootVmInputSchema,
  StopVmInputSchema,
  VmConsoleLogSchema,
  VmFiguresSchema,
  VmSchema,
  VmSnapshotInputSchema,
  VmTaskSchema,
} from '@quorate/core/api/vms';
import { type RestMeta, t } from '../../../platform/rpc/init';
import { changeOf, operatorProcedure, viewerProcedure } from '../../../platform/rpc/procedures';
import { openConsole } from '../consoles/router';
import type { VmsRoom } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly vms: VmsRoom['vms'];
  }
}

const ONE = '/v1/vms/{name}';
const SNAPSHOT = `${ONE}/snapshots/{snapshot}`;
const Named = NamedVmSchema.strict();
const OfSnapshot = VmSnapshotInputSchema.strict();

const read = (path: RestMeta['path'], summary: string) => ({
  rest: { method: 'GET', path, status: 200, tag: 'vms', summary } as const,
});
/** Answers when its job is recorded. */
const task = (method: RestMeta['method'], path: RestMeta['path'], summary: string) =>
  operatorProcedure.meta({ rest: { method, path, status: 202, tag: 'vms', summary } }).output(VmTaskSchema);

export const vmsRouter = t.router({
  list: viewerProcedure
    .meta(read('/v1/vms', 'List VMs with their current state'))
    .input(ListVmsInputSchema.strict())
    .output(ListVmsOutputSchema)
    .query(({ ctx, input, signal }) => ctx.services.vms.list(input, signal ?? ctx.closing)),
  get: viewerProcedure
    .meta(read(ONE, 'Get a VM'))
    .input(Named)
    .output(VmSchema)
    .query(({ ctx, input, signal }) => ctx.services.vms.get(input.name, signal ?? ctx.closing)),
  metrics: viewerProcedure
    .meta(read(`${ONE}/metrics`, "Get a VM's CPU, memory, disk and network metrics"))
    .input(Named)
    .output(VmFiguresSchema)
    .query(({ ctx, input, signal }) => ctx.services.vms.figures(input.name, signal ?? ctx.closing)),
  // What was typed on a console is in it.
  consoleLog: operatorProcedure
    .meta(read(`${ONE}/console-log`, "Get the recent output of a VM's serial console"))
    .input(Named)
    .output(VmConsoleLogSchema)
    .query(({ ctx, input, signal }) => ctx.services.vms.consoleLog(input.name, signal ?? ctx.closing)),
  console: openConsole,

  create: task('POST', '/v1/vms', 'Create a VM and, by default, start it')
    .input(CreateVmInputSchema.strict())
    .mutation(({ ctx, input, signal }) => ctx.services.vms.create(input, changeOf(ctx, signal))),
  clone: task('POST', `${ONE}/clone`, 'Clone a stopped VM')
    .input(CloneVmInputSchema.strict())
    .mutation(({ ctx, input, signal }) => ctx.services.vms.clone(input, changeOf(ctx, signal))),
  migrate: task(
    'POST',
    `${ONE}/migrate`,
    'Migrate a VM to another node or storage pool, using live migration if possible',
  )
    .input(MoveVmInputSchema.strict())
    .mutation(({ ctx, input, signal }) => ctx.services.vms.move(input, changeOf(ctx, signal))),
  edit: task('PATCH', ONE, "Update a VM's configuration (changes to a running VM take effect at its next start)")
    .input(EditVmInputSchema.strict())
    .mutation(({ ctx, input, signal }) => ctx.services.vms.edit(input, changeOf(ctx, signal))),
  start: task('POST', `${ONE}/start`, 'Start a VM')
    .input(Named)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.start(input, changeOf(ctx, signal))),
  stop: task('POST', `${ONE}/stop`, 'Shut down a VM gracefully (ACPI), or power it off with `force`')
    .input(StopVmInputSchema.strict())
    .mutation(({ ctx, input, signal }) => ctx.services.vms.stop(input, changeOf(ctx, signal))),
  reboot: task(
    'POST',
    `${ONE}/reboot`,
    'Shut down a VM gracefully (ACPI) and start it again, applying pending configuration changes',
  )
    .input(RebootVmInputSchema.strict())
    .mutation(({ ctx, input, signal }) => ctx.services.vms.reboot(input, changeOf(ctx, signal))),
  reset: task('POST', `${ONE}/reset`, 'Hard-reset a VM')
    .input(Named)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.reset(input, changeOf(ctx, signal))),
  pause: task('POST', `${ONE}/pause`, 'Pause a VM, keeping its state in memory')
    .input(Named)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.pause(input, changeOf(ctx, signal))),
  resume: task('POST', `${ONE}/resume`, 'Resume a VM that was paused or ran out of disk space')
    .input(Named)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.resume(input, changeOf(ctx, signal))),
  resize: task('POST', `${ONE}/resize`, 'Increase the size of a VM disk')
    .input(GrowVmInputSchema.strict())
    .mutation(({ ctx, input, signal }) => ctx.services.vms.grow(input, changeOf(ctx, signal))),
  snapshot: task('PUT', SNAPSHOT, 'Create a VM snapshot, including memory if the VM is running')
    .input(OfSnapshot)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.snapshot(input, changeOf(ctx, signal))),
  revert: task('POST', `${SNAPSHOT}/revert`, 'Revert a VM to a snapshot, discarding all later changes')
    .input(OfSnapshot)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.revert(input, changeOf(ctx, signal))),
  deleteSnapshot: task('DELETE', SNAPSHOT, 'Delete a VM snapshot')
    .input(OfSnapshot)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.deleteSnapshot(input, changeOf(ctx, signal))),
  delete: task('DELETE', ONE, 'Delete a VM and its disks, powering off the VM if it is running')
    .input(DeleteVmInputSchema.strict())
    .mutation(({ ctx, input, signal }) => ctx.services.vms.remove(input, changeOf(ctx, signal))),
});
