/** What the parts of this room are given. Types only. */
import type { Job } from '@quorate/core/api/jobs';
import type { Retention } from '@quorate/core/backup/retention';
import type { NodeInfo } from '@quorate/core/compute/node';
import type { PoolPlace, Volume } from '@quorate/core/compute/vm';
import type { Here, JobQueue } from '../../../platform/context';
import type { NodeLinks } from '@quorate/agent/client/links';
import type { ObjectStore } from '@quorate/host/object-store';
import type { JobRun } from '../../jobs/job-kind';
import type { OutwardPass } from '@quorate/kit/outward-gate';
import type { VmBackupsStore } from './store';
import type { VmsStore } from '../vms/store';

export type BackupsHere = Pick<Here, 'clock' | 'clusterKey' | 'etcd' | 'events' | 'gate' | 'observer' | 'snapshots'>;

/** `sha256`: known when `content` has passed. */
export type Bytes = { readonly sizeBytes: number; readonly content: AsyncIterable<Uint8Array>; readonly sha256: () => string };
export type Run = Pick<JobRun, 'progress' | 'signal'>;
type VolumeAt = { readonly node: string; readonly volume: Volume };
/** `place`: as it is listed. `folder`: what its keys begin with. */
type Folder = { readonly place: string; readonly folder: string };

/** What other rooms do for this one. */
export type Neighbours = {
  readonly links: NodeLinks;
  readonly nodes: (signal: AbortSignal) => Promise<readonly NodeInfo[]>;
  readonly pools: {
    readonly usable: (signal: AbortSignal) => Promise<
      readonly {
        readonly place: PoolPlace;
        readonly isShared: boolean;
        readonly nodes: readonly { readonly node: string; readonly freeBytes: number | null }[];
      }[]
    >;
    readonly readVolume: (at: VolumeAt, signal: AbortSignal) => Promise<Bytes>;
    readonly writeVolume: (to: VolumeAt & Bytes & { readonly as: 'disk' | 'standalone' }, run: Run) => Promise<void>;
  };
  /** Of the snapshots of the cluster. */
  readonly policy: {
    readonly rules: (signal: AbortSignal) => Promise<{ readonly retention: Retention; readonly bytesPerSecond: number }>;
    /** `former`: of lineages before this one. `claim`: comes before any change there; throws CONFLICT where another cluster writes. Null: there is none. */
    readonly bucket: (signal: AbortSignal) => Promise<{
      readonly own: Folder;
      readonly former: readonly Folder[];
      readonly open: () => Promise<ObjectStore>;
      readonly claim: (objects: ObjectStore, pass: OutwardPass) => Promise<void>;
    } | null>;
  };
  /** Opened after this room, whose kinds it runs. */
  readonly queue: () => JobQueue & { readonly jobs: { readonly show: (id: string, signal: AbortSignal) => Promise<Job> } };
};

export type BackupsDeps = BackupsHere & Neighbours & { readonly store: VmBackupsStore; readonly vms: VmsStore };
