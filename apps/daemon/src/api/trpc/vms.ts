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
import { type RestMeta, t } from './init';
import { changeOf, operatorProcedure, viewerProcedure } from './procedures';
import { openConsole } from './vm-console';

const ONE = '/v1/vms/{name}';
const SNAPSHOT = `${ONE}/snapshots/{snapshot}`;
const Named = NamedVmSchema.strict();
const OfSnapshot = VmSnapshotInputSchema.strict();

const read = (path: RestMeta['path'], summary: string) => ({ rest: { method: 'GET', path, status: 200, tag: 'vms', summary } as const });
/** Answers when its job is recorded. */
const task = (method: RestMeta['method'], path: RestMeta['path'], summary: string) =>
  operatorProcedure.meta({ rest: { method, path, status: 202, tag: 'vms', summary } }).output(VmTaskSchema);

export const vmsRouter = t.router({
  list: viewerProcedure
    .meta(read('/v1/vms', 'List virtual machines, each in the state that its node tells'))
    .input(ListVmsInputSchema.strict())
    .output(ListVmsOutputSchema)
    .query(({ ctx, input, signal }) => ctx.services.vms.list(input, signal ?? ctx.closing)),
  get: viewerProcedure
    .meta(read(ONE, 'Show a machine'))
    .input(Named)
    .output(VmSchema)
    .query(({ ctx, input, signal }) => ctx.services.vms.get(input.name, signal ?? ctx.closing)),
  metrics: viewerProcedure
    .meta(read(`${ONE}/metrics`, 'Read what a machine has used of processor, memory, disk and network'))
    .input(Named)
    .output(VmFiguresSchema)
    .query(({ ctx, input, signal }) => ctx.services.vms.figures(input.name, signal ?? ctx.closing)),
  // What was typed on a console is in it.
  consoleLog: operatorProcedure
    .meta(read(`${ONE}/console-log`, 'Read the end of what the serial console of a machine has printed'))
    .input(Named)
    .output(VmConsoleLogSchema)
    .query(({ ctx, input, signal }) => ctx.services.vms.consoleLog(input.name, signal ?? ctx.closing)),
  console: openConsole,

  create: task('POST', '/v1/vms', 'Make a machine, and start it')
    .meta({ writesItself: true })
    .input(CreateVmInputSchema.strict())
    .mutation(({ ctx, input, signal }) => ctx.services.vms.create(input, changeOf(ctx, signal))),
  clone: task('POST', `${ONE}/clone`, 'Make a copy of a machine that is stopped')
    .input(CloneVmInputSchema.strict())
    .mutation(({ ctx, input, signal }) => ctx.services.vms.clone(input, changeOf(ctx, signal))),
  migrate: task('POST', `${ONE}/migrate`, 'Move a machine to another node or pool; one that runs goes on running where that can be done')
    .input(MoveVmInputSchema.strict())
    .mutation(({ ctx, input, signal }) => ctx.services.vms.move(input, changeOf(ctx, signal))),
  edit: task('PATCH', ONE, 'Change a machine; one that runs takes it up with its next start')
    .input(EditVmInputSchema.strict())
    .mutation(({ ctx, input, signal }) => ctx.services.vms.edit(input, changeOf(ctx, signal))),
  start: task('POST', `${ONE}/start`, 'Start a machine')
    .input(Named)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.start(input, changeOf(ctx, signal))),
  stop: task('POST', `${ONE}/stop`, 'Stop a machine by its power button, or by force')
    .input(StopVmInputSchema.strict())
    .mutation(({ ctx, input, signal }) => ctx.services.vms.stop(input, changeOf(ctx, signal))),
  reboot: task('POST', `${ONE}/reboot`, 'Shut down a VM gracefully (ACPI) and start it again, applying pending configuration changes')
    .input(RebootVmInputSchema.strict())
    .mutation(({ ctx, input, signal }) => ctx.services.vms.reboot(input, changeOf(ctx, signal))),
  reset: task('POST', `${ONE}/reset`, 'Press the reset button of a machine')
    .input(Named)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.reset(input, changeOf(ctx, signal))),
  pause: task('POST', `${ONE}/pause`, 'Hold a machine still; it keeps its memory')
    .input(Named)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.pause(input, changeOf(ctx, signal))),
  resume: task('POST', `${ONE}/resume`, 'Let a machine go on that is paused, or was out of space')
    .input(Named)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.resume(input, changeOf(ctx, signal))),
  resize: task('POST', `${ONE}/resize`, 'Make a disk of a machine larger')
    .input(GrowVmInputSchema.strict())
    .mutation(({ ctx, input, signal }) => ctx.services.vms.grow(input, changeOf(ctx, signal))),
  snapshot: task('PUT', SNAPSHOT, 'Take a snapshot of a machine, with its memory if it runs')
    .input(OfSnapshot)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.snapshot(input, changeOf(ctx, signal))),
  revert: task('POST', `${SNAPSHOT}/revert`, 'Bring a machine back to a snapshot; what came after it is lost')
    .input(OfSnapshot)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.revert(input, changeOf(ctx, signal))),
  deleteSnapshot: task('DELETE', SNAPSHOT, 'Delete a snapshot of a machine')
    .input(OfSnapshot)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.deleteSnapshot(input, changeOf(ctx, signal))),
  delete: task('DELETE', ONE, 'Delete a machine with its disks; one that runs is ended')
    .input(DeleteVmInputSchema.strict())
    .mutation(({ ctx, input, signal }) => ctx.services.vms.remove(input, changeOf(ctx, signal))),
});
