// The routes for the disks of hosts and for NFS mounts.

import {
  CreateDiskPoolInputSchema,
  DeleteDiskPoolInputSchema,
  DiskPoolOutputSchema,
  ListHostDisksOutputSchema,
  MountNfsInputSchema,
  NfsOutputSchema,
  ReplaceDiskInputSchema,
  ReplaceDiskOutputSchema,
  UnmountNfsInputSchema,
  WipeDisksInputSchema,
  WipeDisksOutputSchema,
} from '@quorate/core/api/host-disks';
import { NamedHostSchema } from '@quorate/core/api/hosts';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, toMutationContext } from '../../../platform/rpc/procedures';
import type { HostDisksService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly hostDisks: HostDisksService['api'];
  }
}

const rest = { method: 'POST', tag: 'hosts' } as const;
const POOLS = '/v1/hosts/{name}/disk-pools';

export const hostDisksRouter = t.router({
  list: adminProcedure
    .meta({
      rest: { ...rest, method: 'GET', path: '/v1/hosts/{name}/disks', summary: 'List the disks and mounts of a host' },
    })
    .input(NamedHostSchema)
    .output(ListHostDisksOutputSchema)
    .query(({ ctx, input, signal }) => ctx.services.hostDisks.list(input.name, signal ?? ctx.closing)),

  wipe: adminProcedure
    .meta({
      rest: {
        ...rest,
        path: '/v1/hosts/{name}/disks/wipe',
        summary: 'Wipe disks that have old LVM, RAID, ZFS, Ceph or LUKS storage',
      },
    })
    .input(WipeDisksInputSchema)
    .output(WipeDisksOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.hostDisks.wipe(input, toMutationContext(ctx, signal))),

  createPool: adminProcedure
    .meta({ rest: { ...rest, path: POOLS, summary: 'Erase one or two disks, and create a storage pool on them' } })
    .input(CreateDiskPoolInputSchema)
    .output(DiskPoolOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.hostDisks.createPool(input, toMutationContext(ctx, signal))),

  replace: adminProcedure
    .meta({
      rest: { ...rest, path: '/v1/hosts/{name}/disks/replace', summary: 'Erase a disk, and add it to a mirror' },
    })
    .input(ReplaceDiskInputSchema)
    .output(ReplaceDiskOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.hostDisks.replace(input, toMutationContext(ctx, signal))),

  checkDeletePool: adminProcedure
    .meta({
      rest: {
        ...rest,
        method: 'GET',
        path: `${POOLS}/{pool}/delete-check`,
        summary: 'Fail as the deletion of the disk pool would fail now, without deleting it',
      },
    })
    .input(DeleteDiskPoolInputSchema)
    .output(DiskPoolOutputSchema)
    .query(({ ctx, input, signal = ctx.closing }) => ctx.services.hostDisks.checkDeletePool(input, signal)),

  deletePool: adminProcedure
    .meta({
      rest: {
        ...rest,
        method: 'DELETE',
        path: `${POOLS}/{pool}`,
        summary: 'Remove a host from an unused storage pool, and erase its disks',
      },
    })
    .input(DeleteDiskPoolInputSchema)
    .output(DiskPoolOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.hostDisks.deletePool(input, toMutationContext(ctx, signal))),

  mountNfs: adminProcedure
    .meta({ rest: { ...rest, path: '/v1/nfs-mounts', summary: 'Mount an NFS export on all nodes as a storage pool' } })
    .input(MountNfsInputSchema)
    .output(NfsOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.hostDisks.mountNfs(input, toMutationContext(ctx, signal))),

  unmountNfs: adminProcedure
    .meta({
      rest: {
        ...rest,
        method: 'DELETE',
        path: '/v1/nfs-mounts/{pool}',
        summary: 'Delete an unused NFS storage pool, and unmount its export',
      },
    })
    .input(UnmountNfsInputSchema)
    .output(NfsOutputSchema)
    .mutation(({ ctx, input, signal }) =>
      ctx.services.hostDisks.unmountNfs(input.pool, toMutationContext(ctx, signal)),
    ),
});
