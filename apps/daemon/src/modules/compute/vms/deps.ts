/** What the parts of this room are given. */
import type { EnqueueJob, Job } from '@quorate/core/api/jobs';
import type { RestoreSource } from '@quorate/core/api/vm-backups';
import type { CloudInit, NicWish } from '@quorate/core/api/vms';
import type { SeedUser } from '@quorate/core/compute/network-calls';
import type { PlacedNode } from '@quorate/core/compute/placement';
import type { NetworkPlace, PoolPlace, VmNic, Volume } from '@quorate/core/compute/vm';
import type { Compare, Op } from '@quorate/etcd/api';
import type { Fencing, Here } from '../../../platform/context';
import type { NodeLinks } from '@quorate/agent/client/links';
import type { JobRun } from '../../jobs/job-kind';
import type { VmRow, VmsStore } from './store';
import type { Claims } from './claims';

export type VmsHere = Pick<
  Here,
  'clock' | 'config' | 'etcd' | 'events' | 'failpoint' | 'gate' | 'generation' | 'logger' | 'observer' | 'signal' | 'untilServing'
>;

export type UsablePool = {
  readonly place: PoolPlace;
  readonly isShared: boolean;
  readonly nodes: readonly { readonly node: string; readonly freeBytes: number | null }[];
};
export type UsableImage = { readonly name: string; readonly kind: 'disk' | 'iso'; readonly virtualBytes: number | null; readonly sizeBytes: number };
type BackupShape = {
  /** The ID of the VM that was backed up. */
  readonly id: string;
  readonly cpus: number;
  readonly memoryBytes: number;
  readonly networks: readonly string[];
  readonly hasSeed: boolean;
  /** Whether the backup contains that seed. Backups of 0.3.2 do not. */
  readonly includesSeed?: boolean | undefined;
  readonly disks: readonly { readonly sizeBytes: number; readonly virtualBytes: number }[];
};

/** What other rooms do for this one. */
export type Neighbours = {
  readonly links: NodeLinks;
  readonly fencing: Pick<Fencing, 'raiseAbove'>;
  readonly nodes: (signal: AbortSignal) => Promise<readonly (PlacedNode & { readonly isAlive: boolean })[]>;
  readonly pools: {
    readonly usable: (signal: AbortSignal) => Promise<readonly UsablePool[]>;
    /** Throws NOT_FOUND. */
    readonly image: (name: string, signal: AbortSignal) => Promise<UsableImage>;
    readonly carryVolume: (way: { readonly from: VolumeAt; readonly to: VolumeAt }, run: JobRun) => Promise<void>;
    readonly provideImage: (wish: ImageWish, run: JobRun) => Promise<Volume>;
  };
  readonly networks: {
    readonly planNics: (
      plan: { readonly wishes: readonly NicWish[]; readonly had: readonly VmNic[]; readonly node: string; readonly others: readonly VmRow[] },
      signal: AbortSignal,
    ) => Promise<readonly VmNic[]>;
    /** Why a machine with these cards cannot be on that node; null: it can. */
    readonly lacks: (
      at: { readonly nics: readonly VmNic[]; readonly node: string; readonly others: readonly VmRow[] },
      signal: AbortSignal,
    ) => Promise<string | null>;
    /** As recorded; no node is asked. */
    readonly places: (signal: AbortSignal) => Promise<readonly NetworkPlace[]>;
    readonly seedUserOf: (cloudInit: CloudInit) => Promise<SeedUser>;
  };
  readonly backups: {
    /** What a machine is like that is made of one. Throws NOT_FOUND, BACKUP_UNAUTHENTICATED. */
    readonly shapeOf: (source: RestoreSource, signal: AbortSignal) => Promise<BackupShape>;
    /** Writes the backup's disks to these volumes, followed by its seed if it includes one. */
    readonly fill: (to: RestoreSource & { readonly node: string; readonly volumes: readonly Volume[] }, run: JobRun) => Promise<void>;
  };
  /** Opened after this room, whose kinds it runs. */
  readonly queue: () => Queue;
};

type ImageWish = { readonly image: string; readonly node: string; readonly pool: PoolPlace };
type VolumeAt = { readonly node: string; readonly volume: Volume };
type Guard = { readonly compares: readonly Compare[]; readonly ops: (jobId: string) => readonly Op[] };
type Queue = {
  readonly maker: { readonly prepare: (job: EnqueueJob, by: string) => Promise<{ readonly enqueue: (guard: Guard) => Promise<string | null> }> };
  readonly jobs: {
    readonly show: (id: string, signal: AbortSignal) => Promise<Job>;
    readonly watch: (id: string, signal: AbortSignal) => AsyncIterable<Job>;
  };
};

export type VmsDeps = VmsHere & Neighbours & { readonly store: VmsStore; readonly claims: Claims };
