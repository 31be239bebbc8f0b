/** The part of a storage driver that runs on the replicas: the steps in which the types of pool differ. */
import type { UpdatePoolInput } from '@quorate/core/api/pools';
import type { Endpoints } from '@quorate/core/networks/network-rules';
import type { PoolRecord } from '../../resources/definitions/pool';
import type { PoolsDeps } from './deps';

/** The fields of a request that hold the settings of one type of pool. */
export type PoolSettings = Pick<UpdatePoolInput['spec'], 'ceph'>;
/** The fields that only the records of one type of pool have. */
export type DriverFields = Pick<PoolRecord, 'ceph' | 'cephDaemons' | 'encryptedSecret'>;
/** The fields of a pool's record that result from a successful test. */
type TestedFields = Pick<PoolRecord, 'supportsLocks'> & DriverFields;

type Step<Request, Result> = (deps: PoolsDeps, request: Request, signal: AbortSignal) => Promise<Result>;
type CreateRequest = Pick<PoolRecord, 'place' | 'nodes' | 'isShared' | 'ceph'> & { readonly settings: PoolSettings };
/** `nodes` is the complete new list of nodes. */
type NodesRequest = { readonly record: PoolRecord; readonly nodes: string[] };
/** Limits the test of a changed RBD pool to one node, so that another node's fault does not block an automatic change. */
export type TestScope = { readonly testedNode?: string | undefined };

/** A step that tests a pool stores no record. It throws if the pool does not work, for example `POOL_UNUSABLE`. */
export type PoolController = {
  /** Registers the type's requests from nodes, and starts its loops. */
  readonly start?: (deps: PoolsDeps) => void;
  /** Describes a pool for an event. */
  readonly describe: (record: PoolRecord) => string;
  /** Lists the pool's servers, which guests must not reach. */
  readonly listEndpoints?: (record: PoolRecord) => Endpoints[];
  /** Tests a new pool on all of its nodes. */
  readonly create: Step<CreateRequest, TestedFields>;
  /** Tests a changed pool. `settings` has only the settings that change. */
  readonly edit: Step<NodesRequest & TestScope & { readonly settings: PoolSettings }, TestedFields>;
  /** Cleans up on the nodes that were removed from a pool, after the change was stored. */
  readonly releaseNodes: (deps: PoolsDeps, record: PoolRecord, nodes: readonly string[]) => Promise<unknown>;
  /** Throws unless a node can access the storage of an existing pool. The node keeps nothing. */
  readonly testNode: Step<{ readonly record: PoolRecord; readonly node: string }, void>;
  /** Connects a pool to new nodes, which have all passed `testNode`, after the loss of the site. */
  readonly reconnect: Step<NodesRequest, TestedFields>;
};
