// The routes of the replicated storage.

import {
  AcknowledgeReleaseInputSchema,
  AddStorageDisksInputSchema,
  AttachStorageInputSchema,
  EnableStorageInputSchema,
  PlanStorageInputSchema,
  RestartDaemonInputSchema,
  StorageDiskInputSchema,
  StorageHostInputSchema,
  StoragePlanSchema,
  StorageReserveInputSchema,
} from '@quorate/core/api/storage';
import { TaskSchema } from '@quorate/core/api/tasks';
import { StorageStatusSchema } from '@quorate/core/storage/schemas';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, toMutationContext } from '../../../platform/rpc/procedures';
import type { HostStorage } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly storage: HostStorage['api'];
  }
}

const rest = { method: 'POST', tag: 'hosts' } as const;
const PATH = '/v1/storage';

export const storageRouter = t.router({
  status: adminProcedure
    .meta({ rest: { ...rest, method: 'GET', path: PATH, summary: 'Get the state of the replicated storage' } })
    .output(StorageStatusSchema)
    .query(({ ctx, signal }) => ctx.services.storage.status(signal ?? ctx.closing)),

  plan: adminProcedure
    .meta({ rest: { ...rest, path: `${PATH}/plan`, summary: 'List the available disks, and check a selection' } })
    .input(PlanStorageInputSchema)
    .output(StoragePlanSchema)
    .query(({ ctx, input, signal }) => ctx.services.storage.plan(input, signal ?? ctx.closing)),

  enable: adminProcedure
    .meta({
      rest: { ...rest, status: 202, path: `${PATH}/enable`, summary: 'Erase disks and set up replicated storage' },
    })
    .input(EnableStorageInputSchema)
    .output(TaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.storage.enable(input, toMutationContext(ctx, signal))),

  addDisks: adminProcedure
    .meta({
      rest: { ...rest, status: 202, path: `${PATH}/disks`, summary: 'Erase disks and add them to replicated storage' },
    })
    .input(AddStorageDisksInputSchema)
    .output(TaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.storage.addDisks(input, toMutationContext(ctx, signal))),

  removeDisk: adminProcedure
    .meta({ rest: { ...rest, path: `${PATH}/remove-disk`, summary: 'Move the data off a disk, and remove the disk' } })
    .input(StorageDiskInputSchema)
    .output(StorageStatusSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.storage.removeDisk(input, toMutationContext(ctx, signal))),

  keepDisk: adminProcedure
    .meta({ rest: { ...rest, path: `${PATH}/keep-disk`, summary: 'Cancel the removal of a disk' } })
    .input(StorageDiskInputSchema)
    .output(StorageStatusSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.storage.keepDisk(input, toMutationContext(ctx, signal))),

  removeHost: adminProcedure
    .meta({ rest: { ...rest, path: `${PATH}/remove-host`, summary: 'Remove a host from the replicated storage' } })
    .input(StorageHostInputSchema)
    .output(StorageStatusSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.storage.removeHost(input, toMutationContext(ctx, signal))),

  restartDaemon: adminProcedure
    .meta({ rest: { ...rest, path: `${PATH}/restart-daemon`, summary: 'Restart a Ceph daemon' } })
    .input(RestartDaemonInputSchema)
    .output(StorageStatusSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.storage.restartDaemon(input, toMutationContext(ctx, signal))),

  attach: adminProcedure
    .meta({ rest: { ...rest, path: `${PATH}/attach`, summary: 'Attach the replicated storage that the hosts run' } })
    .input(AttachStorageInputSchema)
    .output(StorageStatusSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.storage.attach(input, toMutationContext(ctx, signal))),

  setReserve: adminProcedure
    .meta({ rest: { ...rest, path: `${PATH}/reserve`, summary: 'Release or restore the reserve of a full pool' } })
    .input(StorageReserveInputSchema)
    .output(StorageStatusSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.storage.setReserve(input, toMutationContext(ctx, signal))),

  acknowledgeRelease: adminProcedure
    .meta({
      rest: { ...rest, path: `${PATH}/acknowledge`, summary: 'Acknowledge that the release of Ceph is unsupported' },
    })
    .input(AcknowledgeReleaseInputSchema)
    .output(StorageStatusSchema)
    .mutation(({ ctx, input, signal }) =>
      ctx.services.storage.acknowledgeRelease(input, toMutationContext(ctx, signal)),
    ),
});
