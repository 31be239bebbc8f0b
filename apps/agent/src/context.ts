/**
 * Declares the context that the agent passes to its services (VMs, pools, networks and so on). Each service picks the
 * members that it needs.
 */
import type { Server } from 'node:net';
import type { Duplex } from 'node:stream';
import type { TransferAddress } from '@quorate/core/nodes/channel-calls';
import type { AgentRequest, NodeCall, NodeStream, Progress } from '@quorate/core/nodes/link';
import type { NodeFacts } from '@quorate/core/nodes/node';
import type { Clock } from '@quorate/kit/clock';
import type { Closer } from '@quorate/kit/closer';
import type { Logger } from '@quorate/kit/logger';
import type * as z from 'zod';

export type AgentContext = {
  /** The agent's directory, with mode 0700. Each service keeps a subdirectory in it. */
  readonly dir: string;
  /** The data directory that contains `dir`. It is absent if the agent's services run on their own, as in tests. */
  readonly dataDir?: string;
  /** The data directory of etcd. It is absent unless this host is a replica. */
  readonly etcdDir?: string | undefined;
  /** The PATH in which to find QEMU and its tools. */
  readonly searchPath: string;
  readonly logger: Logger;
  readonly clock: Clock;
  /** Aborts when the agent stops. The VMs keep running. */
  readonly signal: AbortSignal;
  readonly closer: Pick<Closer, 'push'>;
  /** Registers the handler for one kind of call from a replica. */
  readonly handle: <I extends z.ZodType, O extends z.ZodType>(
    call: NodeCall<I, O>,
    handler: (input: z.output<I>, callContext: CallContext) => Promise<z.input<O>>,
  ) => void;
  /**
   * Registers the handler for one kind of stream. The stream that `open` returns is connected to the replica's stream
   * in both directions. If `open` throws, the replica receives the error.
   */
  readonly serve: <I extends z.ZodType>(
    stream: NodeStream<I>,
    open: (input: z.output<I>, signal: AbortSignal) => Promise<Duplex>,
  ) => void;
  /**
   * Sends a request to one replica after another until one responds or the signal aborts, so the request must be
   * idempotent. Throws the error with which a replica rejected the request.
   */
  readonly callReplica: <I extends z.ZodType, O extends z.ZodType>(
    request: AgentRequest<I, O>,
    input: z.input<I>,
    signal: AbortSignal,
  ) => Promise<z.output<O>>;
  /** Returns the IP address at which other nodes reach this node, if it is known. */
  readonly getHost: () => string | undefined;
  /** Returns true if the replicas reject this node because it was removed from the cluster. */
  readonly isRemoved: () => boolean;
  /** Returns the links on which this node's pings fail. */
  readonly listLinkFaults?: () => NonNullable<NodeFacts['linkFaults']>;
  /** Connections to other nodes. */
  readonly channels: {
    /**
     * Opens a stream on a channel that a replica has created with `withNodeChannel`. The stream closes when the signal
     * aborts. Throws the other node's error, or `NODE_UNREACHABLE` if the channel is closed.
     */
    readonly connect: (channelId: string, signal: AbortSignal) => Promise<Duplex>;
    /** Makes a server listen on a free transfer port until the signal aborts. Throws `NODE_PEER_UNREACHABLE`. */
    readonly listen: (server: Server, signal: AbortSignal) => Promise<TransferAddress>;
  };
};

/** What the handler of a call receives: a cancellation signal, and a function that reports progress to the replica. */
export type CallContext = { readonly signal: AbortSignal; readonly progress: (progress: Progress) => void };
