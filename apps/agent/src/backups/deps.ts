import { LOCAL_POOL } from '@quorate/core/storage/pool-types';
import type { Logger } from '@quorate/kit/logger';
import type { Launcher } from '@quorate/qemu/launcher';
import type { Qemu } from '@quorate/qemu/probe';
import type { Pools } from '../pools/service';
import type { Repositories } from '../repositories/service';
import type { VmService } from '../vms/service';

/** The pool in the agent's own directory, which every node has. */
export const LOCAL_POOL_LOCATION = { name: LOCAL_POOL, type: 'dir', path: null } as const;

export type BackupDeps = {
  readonly qemu: Qemu | null;
  readonly launcher: Launcher;
  readonly pools: Pools;
  readonly repositories: Repositories;
  readonly vms: VmService;
};

export type BackupContext = BackupDeps & {
  readonly logger: Logger;
  readonly searchPath: string;
  /** A private directory for sockets. */
  readonly scratch: string;
  /** The parent of the directories of test VMs. */
  readonly bootTestRoot: string;
};
