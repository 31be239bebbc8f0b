/** The part of a storage driver that runs on the replicas: the steps in which the types of pool differ. */
import type { EditPoolInput } from '@quorate/core/api/pools';
import type { Endpoints } from '@quorate/core/compute/network-rules';
import type { PoolRecord } from '../definitions/pool';
import type { PoolsDeps } from './deps';

/** The fields of a request that hold the settings of one type of pool. */
type PoolSettings = Pick<EditPoolInput, 'ceph'>;
/** The fields that only the records of one type of pool have. */
export type DriverFields = Pick<PoolRecord, 'ceph' | 'cephDaemons' | 'encryptedSecret'>;
/** Stores a tested pool. `locksWork` says whether file locks work across nodes, and is null if that was not tested. */
export type SavePool = (locksWork: boolean | null, fields?: DriverFields) => Promise<void>;

type CreateRequest = Pick<PoolRecord, 'place' | 'nodes' | 'isShared'> & {
  readonly settings: PoolSettings;
  readonly save: SavePool;
};
type EditRequest = {
  readonly before: PoolRecord;
  /** The complete new list of nodes. */
  readonly nodes: string[];
  readonly removedNodes: readonly string[];
  /** The settings that change. */
  readonly settings: PoolSettings;
  readonly save: SavePool;
};
type ReconnectRequest = {
  readonly record: PoolRecord;
  /** The new nodes, which have all passed `testNode`. */
  readonly nodes: string[];
  readonly save: (locksWork: boolean | null) => Promise<void>;
};

/** A step that gets `save` calls it once if the pool works, and otherwise throws, for example `POOL_UNUSABLE`. */
export type PoolController = {
  /** Registers the type's requests from nodes, and starts its loops. */
  readonly start?: (deps: PoolsDeps) => void;
  /** Describes a pool for an event. */
  readonly describe: (record: PoolRecord) => string;
  /** Lists the pool's servers, which guests must not reach. */
  readonly listEndpoints?: (record: PoolRecord) => Endpoints[];
  /** Tests a new pool on all of its nodes. */
  readonly create: (deps: PoolsDeps, request: CreateRequest, signal: AbortSignal) => Promise<void>;
  /** Tests a changed pool, and cleans up on the removed nodes after `save`. */
  readonly edit: (deps: PoolsDeps, request: EditRequest, signal: AbortSignal) => Promise<void>;
  /** Throws unless a node can access the storage of an existing pool. The node keeps nothing. */
  readonly testNode: (
    deps: PoolsDeps,
    request: { readonly record: PoolRecord; readonly node: string },
    signal: AbortSignal,
  ) => Promise<void>;
  /** Connects a pool to new nodes after the loss of the site. */
  readonly reconnect: (deps: PoolsDeps, request: ReconnectRequest, signal: AbortSignal) => Promise<void>;
};
