/**
 * The replica's side of the agent protocol. It tracks the links (connections) that agents have opened to this replica,
 * sends calls over them, and answers the agents' requests.
 */
import { Duplex } from 'node:stream';
import { countValues } from '@quorate/core/api/depth';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { AgentRequest, NodeCall, NodeStream, Progress } from '@quorate/core/nodes/link';
import { claimRequests } from '@quorate/core/vms/claims';
import { fencingSyncRequest } from '@quorate/core/vms/ha-suspension';
import { type Clock, systemClock } from '@quorate/kit/clock';
import { openWire, parseMessage, type Wire } from '@quorate/kit/wire';
import * as z from 'zod';

/**
 * The interface through which a replica reaches the connected agents. Calls and streams throw `NODE_UNREACHABLE` if the
 * link is down, and otherwise rethrow the agent's error with its code.
 */
export type NodeLinks = {
  readonly call: <I extends z.ZodType, O extends z.ZodType>(
    to: { readonly node: string; readonly call: NodeCall<I, O> },
    input: z.input<I>,
    options: CallOptions,
  ) => Promise<z.output<O>>;
  /** Opens a stream, and resolves when the agent has accepted it. The stream closes when the signal aborts. */
  readonly open: <I extends z.ZodType>(
    to: { readonly node: string; readonly stream: NodeStream<I> },
    input: z.input<I>,
    signal: AbortSignal,
  ) => Promise<Duplex>;
  /** Registers the handler for one kind of agent request. `node` is the name in the agent's certificate. */
  readonly handle: <I extends z.ZodType, O extends z.ZodType>(
    request: AgentRequest<I, O>,
    handler: (
      input: z.output<I>,
      caller: { readonly node: string; readonly signal: AbortSignal },
    ) => Promise<z.input<O>>,
  ) => void;
  /** Returns the names of the nodes that are currently connected to this replica. */
  readonly connectedNodes: () => readonly string[];
  /**
   * Returns the timeout for a node's status in milliseconds: long enough for a slow host while the node is alive, and
   * short otherwise. `aliveMs` replaces the former for a status that takes longer to read.
   */
  readonly statusTimeoutMs: (node: string, aliveMs?: number) => number;
  /** Registers a listener that is called whenever an agent connects to this replica. */
  readonly onConnected: (listener: (node: string) => void) => void;
  /**
   * Waits while many live nodes have yet to connect, as after a restart, but for at most 10 seconds. Work that follows
   * a connection awaits this first, so that the other agents can connect and renew their HA leases.
   */
  readonly untilSettled: () => Promise<void>;
};

type LinksContext = { readonly signal: AbortSignal; readonly clock?: Pick<Clock, 'monotonic' | 'sleep'> };

type CallOptions = {
  /** Aborting this signal also cancels the work on the node. */
  readonly signal: AbortSignal;
  readonly onProgress?: (progress: Progress) => void;
  /**
   * The name of a long-running operation, as `<job id>/<step>`. If the link breaks, the operation continues for a
   * minute without a caller. A call with the same name, from any replica, waits for that operation instead of starting
   * a new one.
   */
  readonly operation?: string;
};

/**
 * An agent can have several links: it may know this replica by several addresses, and it may reconnect before its
 * previous link is known to be dead.
 */
const MAX_LINKS_PER_NODE = 4;

/** A response with more values is rejected without the details of its errors. */
const MAX_EXPLAINED_VALUES = 10_000;

/**
 * A link carries 1,024 exchanges. Streams, such as consoles and tunnels, stay open for long, so they must leave some
 * for the calls that start and stop VMs.
 */
const MAX_STREAMS_PER_LINK = 768;

/** Fewer nodes connect quickly even while the replica is busy. */
const BURST = { minNodes: 16, pollMs: 250, maxWaitMs: 10_000 };

const STATUS_TIMEOUT_MS = { alive: 5_000, silent: 1_000 };

/**
 * The limit on one node's requests in progress, including requests that the node no longer waits for. The requests for
 * HA leases are counted separately, so that other requests cannot crowd out a renewal or a failover.
 */
const MAX_CONCURRENT_REQUESTS = 256;
/**
 * The token bucket for each kind of request from one node. The default rate is low because most requests can write to
 * etcd. Claim renewals are frequent and write nothing.
 */
const DEFAULT_RATE_LIMIT = { burst: 200, perSecond: 5 };
const RATE_LIMITS: Readonly<Record<string, typeof DEFAULT_RATE_LIMIT>> = {
  'claim.hold': { burst: 1_000, perSecond: 250 },
  'fencing.sync': { burst: 1_000, perSecond: 20 },
  'node.renew': { burst: 5, perSecond: 0.2 },
};

type RequestHandler = (
  input: unknown,
  caller: { readonly node: string; readonly signal: AbortSignal },
) => Promise<unknown>;

/**
 * Creates the registry of agent links.
 *
 * @returns `links`, which the replica's services use, and `attach`, which adds a connection whose peer has
 *   authenticated as `node`. `attach` calls `checkAccess` before each request, and rejects the request with the error
 *   that it returns. `isAlive` and `listNodes` describe the cluster's nodes, whether they are connected or not.
 */
export const createLinks = (
  context: LinksContext,
  isAlive: (node: string) => boolean = () => true,
  listNodes: () => Iterable<string> = () => [],
) => {
  const wires = new Map<string, readonly Wire[]>();
  const streamCounts = new WeakMap<Wire, number>();
  const handlers = new Map<string, RequestHandler>();
  const withRateLimit = createRateLimiter();
  const listeners: ((node: string) => void)[] = [];
  const requireWire = (node: string): Wire => {
    const wire = wires.get(node)?.at(-1);
    if (wire === undefined) throw nodeUnreachableError(node, 'is not connected to this host');
    return wire;
  };

  const links: NodeLinks = {
    call: async ({ node, call }, input, { signal, onProgress, operation }) => {
      // In these cases the job continues on another replica, which attaches to the operation on the node.
      const isLeaving = () =>
        context.signal.aborted || isAppError(signal.reason, 'STOPPING') || isAppError(signal.reason, 'JOB_LEASE_LOST');
      const request = { name: call.name, input, ...(operation === undefined ? {} : { operation }) };
      const response = await requireWire(node).request(request, { signal, onProgress, isLeaving });
      return parseResponse(call.output, response, `the response from host ${node} to ${call.name}`);
    },
    open: async ({ node, stream }, input, signal) => {
      const wire = requireWire(node);
      const count = (delta: number) => streamCounts.set(wire, (streamCounts.get(wire) ?? 0) + delta);
      if ((streamCounts.get(wire) ?? 0) >= MAX_STREAMS_PER_LINK)
        throw new AppError('RATE_LIMITED', { message: `this host has too many streams open to host ${node}` });
      count(1);
      const opened = await wire.request({ name: stream.name, input }, { signal }).finally(() => count(-1));
      if (!(opened instanceof Duplex))
        throw new AppError('NODE_UNSCHEDULABLE', {
          message: `host ${node} did not return a stream for the ${stream.name} request`,
        });
      count(1);
      if (opened.closed) count(-1);
      else opened.once('close', () => count(-1));
      return opened;
    },
    handle: ({ name, input, output }, handler) =>
      void handlers.set(name, async (rawInput, caller) =>
        output.parse(await handler(parseMessage(input, rawInput, `the ${name} request`), caller)),
      ),
    connectedNodes: () => [...wires.keys()],
    statusTimeoutMs: (node, aliveMs = STATUS_TIMEOUT_MS.alive) => (isAlive(node) ? aliveMs : STATUS_TIMEOUT_MS.silent),
    onConnected: (listener) => void listeners.push(listener),
    untilSettled: () => untilSettled(),
  };
  const countAwaited = () => [...listNodes()].filter((node) => isAlive(node) && !wires.has(node)).length;
  const untilSettled = trackBursts(context, links, countAwaited);

  const attach = (node: string, socket: Duplex, checkAccess: () => AppError | null = () => null): Wire => {
    const wire = openWire(socket, {
      isInitiator: false,
      largeRequests: [claimRequests.renew.name, fencingSyncRequest.name],
      toConnectionError: (cause) => nodeUnreachableError(node, 'lost its connection to this host', cause),
      serve: async ({ name, input }, { signal }) => {
        const handler = handlers.get(name);
        const rejection =
          checkAccess() ??
          (handler === undefined
            ? new AppError('NOT_FOUND', { message: `this host does not support the ${name} request` })
            : null);
        if (rejection !== null) throw rejection;
        return withRateLimit({ node, name }, async () => handler?.(input, { node, signal }));
      },
    });
    const nodeWires = [...(wires.get(node) ?? []), wire];
    wires.set(node, nodeWires);
    for (const old of nodeWires.slice(0, -MAX_LINKS_PER_NODE)) old.close();
    void wire.closed.then(() => {
      const remaining = (wires.get(node) ?? []).filter((other) => other !== wire);
      if (remaining.length === 0) wires.delete(node);
      else wires.set(node, remaining);
    });
    for (const listener of listeners) listener(node);
    return wire;
  };
  return { links, attach };
};

/** Returns the function `untilSettled`. All callers share one wait, which only a connection starts. */
const trackBursts = (
  { clock = systemClock, signal }: LinksContext,
  links: Pick<NodeLinks, 'onConnected'>,
  countAwaited: () => number,
) => {
  let settled: Promise<void> | undefined;
  const isBurst = (): boolean => countAwaited() >= BURST.minNodes;
  const wait = async (): Promise<void> => {
    const untilMs = clock.monotonic() + BURST.maxWaitMs;
    do await clock.sleep(BURST.pollMs, signal).catch(() => undefined);
    while (isBurst() && clock.monotonic() < untilMs && !signal.aborted);
    settled = undefined;
  };
  links.onConnected(() => {
    if (settled === undefined && isBurst()) settled = wait();
  });
  return async (): Promise<void> => settled;
};

/**
 * Creates the rate limiter for agent requests. Limits apply per node, not per link, so reconnecting does not reset
 * them. The limiter throws `RATE_LIMITED`, which the agent retries.
 */
const createRateLimiter = () => {
  const nodes = new Map<
    string,
    { inProgress: number; readonly buckets: Map<string, { readonly tokens: number; readonly atMs: number }> }
  >();
  return async (
    { node, name }: { readonly node: string; readonly name: string },
    work: () => Promise<unknown>,
  ): Promise<unknown> => {
    const key = name === claimRequests.renew.name || name === claimRequests.hold.name ? `${node}/${name}` : node;
    const usage = nodes.get(key) ?? { inProgress: 0, buckets: new Map() };
    nodes.set(key, usage);
    const { burst, perSecond } = RATE_LIMITS[name] ?? DEFAULT_RATE_LIMIT;
    const atMs = performance.now();
    const bucket = usage.buckets.get(name) ?? { tokens: burst, atMs };
    const tokens = Math.min(burst, bucket.tokens + ((atMs - bucket.atMs) * perSecond) / 1_000);
    if (tokens < 1 || usage.inProgress >= MAX_CONCURRENT_REQUESTS)
      throw new AppError('RATE_LIMITED', { message: `host ${node} is sending too many requests` });
    usage.buckets.set(name, { tokens: tokens - 1, atMs });
    usage.inProgress += 1;
    try {
      return await work();
    } finally {
      usage.inProgress -= 1;
    }
  };
};

/** Describing millions of invalid values would block the replica, so a large response must first pass a quick check. */
const parseResponse = <S extends z.ZodType>(schema: S, response: unknown, description: string): z.output<S> => {
  if (countValues(response, MAX_EXPLAINED_VALUES) > MAX_EXPLAINED_VALUES && !z.validate(schema, response))
    throw new AppError('INVALID_INPUT', { message: `${description} is invalid`, data: { isFinal: true } });
  return parseMessage(schema, response, description);
};

const nodeUnreachableError = (node: string, problem: string, cause?: unknown): AppError =>
  new AppError('NODE_UNREACHABLE', { message: `host ${node} ${problem}`, cause, data: { node } });
