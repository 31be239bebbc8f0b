/** The agents that have dialled this replica, by name, and what is said over their links. */
import { Duplex } from 'node:stream';
import type { NodeAsk, NodeCall, NodeStream, Progress } from '@quorate/core/compute/link';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { openWire, parseMessage, type Wire } from '@quorate/kit/wire';
import type { z } from 'zod';

/** How a replica reaches the agents that have dialled it. Calls and streams throw NODE_UNREACHABLE, and what the agent threw, with its code. */
export type NodeLinks = {
  readonly call: <I extends z.ZodType, O extends z.ZodType>(
    to: { readonly node: string; readonly call: NodeCall<I, O> },
    input: z.input<I>,
    how: Calling,
  ) => Promise<z.output<O>>;
  /** Resolves when the agent has taken it. Ends with the signal. */
  readonly open: <I extends z.ZodType>(
    to: { readonly node: string; readonly stream: NodeStream<I> },
    input: z.input<I>,
    signal: AbortSignal,
  ) => Promise<Duplex>;
  /** What this replica answers when an agent asks; `node` is what its certificate says. */
  readonly answer: <I extends z.ZodType, O extends z.ZodType>(
    ask: NodeAsk<I, O>,
    answer: (input: z.output<I>, by: { readonly node: string; readonly signal: AbortSignal }) => Promise<z.input<O>>,
  ) => void;
  /** Nodes whose agent is linked with this replica now. */
  readonly linked: () => readonly string[];
  /** Milliseconds to wait for a node's status: long enough for a slow host while the node is alive, and short otherwise. */
  readonly statusTimeoutMs: (node: string) => number;
  /** Told each time that an agent has dialled this replica. */
  readonly onLinked: (listener: (node: string) => void) => void;
};

type Calling = {
  /** Ends the work on the node as well. */
  readonly signal: AbortSignal;
  readonly onProgress?: (progress: Progress) => void;
  /**
   * Names long work, as `<job id>/<step>`: when the link breaks it goes on for a minute without a caller, and a call of the same name, from any replica,
   * waits for it instead of beginning again.
   */
  readonly operation?: string;
};

/** It may know this replica by several addresses, and dial again before the link of before is known to be dead. */
const LINKS_PER_NODE = 4;

const STATUS_TIMEOUT_MS = { alive: 5_000, silent: 1_000 };

/** Asks of one node that are worked on at once, whether or not it still waits for them. */
const ASKS_AT_ONCE = 256;
/** Of each kind of ask: most may write to etcd. Claims are renewed often, which writes nothing. */
const PACE = { burst: 200, perSecond: 5 };
const PACES: Readonly<Record<string, typeof PACE>> = {
  'claim.hold': { burst: 1_000, perSecond: 250 },
  'node.renew': { burst: 5, perSecond: 0.2 },
};

type Answer = (input: unknown, by: { readonly node: string; readonly signal: AbortSignal }) => Promise<unknown>;

/** `links` is for other rooms. `attach` takes a connection whose other end has proven to be that node; `refusal` is asked before each of its asks. */
export const createLinks = (
  here: { readonly signal: AbortSignal },
  isAlive: (node: string) => boolean = () => true,
) => {
  const wires = new Map<string, readonly Wire[]>();
  const answers = new Map<string, Answer>();
  const limited = createLimits();
  const listeners: ((node: string) => void)[] = [];
  const wireTo = (node: string): Wire => {
    const wire = wires.get(node)?.at(-1);
    if (wire === undefined) throw unreachable(node, 'is not connected to this replica');
    return wire;
  };

  const links: NodeLinks = {
    call: async ({ node, call }, input, { signal, onProgress, operation }) => {
      // The job goes on at another replica, which joins the work.
      const isLeaving = () =>
        here.signal.aborted || isAppError(signal.reason, 'STOPPING') || isAppError(signal.reason, 'JOB_LEASE_LOST');
      const request = { name: call.name, input, ...(operation === undefined ? {} : { operation }) };
      return parseMessage(
        call.output,
        await wireTo(node).request(request, { signal, onProgress, isLeaving }),
        `the response from node ${node} to ${call.name}`,
      );
    },
    open: async ({ node, stream }, input, signal) => {
      const opened = await wireTo(node).request({ name: stream.name, input }, { signal });
      if (opened instanceof Duplex) return opened;
      throw new AppError('NODE_UNSCHEDULABLE', {
        message: `node ${node} did not return a stream for the ${stream.name} request`,
      });
    },
    answer: ({ name, input, output }, answer) =>
      void answers.set(name, async (given, by) =>
        output.parse(await answer(parseMessage(input, given, `the ${name} request`), by)),
      ),
    linked: () => [...wires.keys()],
    statusTimeoutMs: (node) => (isAlive(node) ? STATUS_TIMEOUT_MS.alive : STATUS_TIMEOUT_MS.silent),
    onLinked: (listener) => void listeners.push(listener),
  };

  const attach = (node: string, socket: Duplex, refusal: () => AppError | null = () => null): Wire => {
    const wire = openWire(socket, {
      hasDialled: false,
      broken: (cause) => unreachable(node, 'lost its connection to this replica', cause),
      serve: async ({ name, input }, { signal }) => {
        const answer = answers.get(name);
        const refused =
          refusal() ??
          (answer === undefined
            ? new AppError('NOT_FOUND', { message: `this replica does not support the ${name} request` })
            : null);
        if (refused !== null) throw refused;
        return limited({ node, name }, async () => answer?.(input, { node, signal }));
      },
    });
    const all = [...(wires.get(node) ?? []), wire];
    wires.set(node, all);
    for (const old of all.slice(0, -LINKS_PER_NODE)) old.close();
    void wire.closed.then(() => {
      const left = (wires.get(node) ?? []).filter((one) => one !== wire);
      if (left.length === 0) wires.delete(node);
      else wires.set(node, left);
    });
    for (const listener of listeners) listener(node);
    return wire;
  };
  return { links, attach };
};

/** By node, not by link: dialling again buys nothing. Throws RATE_LIMITED, after which an agent asks again. */
const createLimits = () => {
  const nodes = new Map<
    string,
    { working: number; readonly buckets: Map<string, { readonly left: number; readonly atMs: number }> }
  >();
  return async (
    { node, name }: { readonly node: string; readonly name: string },
    work: () => Promise<unknown>,
  ): Promise<unknown> => {
    const own = nodes.get(node) ?? { working: 0, buckets: new Map() };
    nodes.set(node, own);
    const { burst, perSecond } = PACES[name] ?? PACE;
    const atMs = performance.now();
    const before = own.buckets.get(name) ?? { left: burst, atMs };
    const left = Math.min(burst, before.left + ((atMs - before.atMs) * perSecond) / 1_000);
    if (left < 1 || own.working >= ASKS_AT_ONCE)
      throw new AppError('RATE_LIMITED', { message: `node ${node} is sending too many requests` });
    own.buckets.set(name, { left: left - 1, atMs });
    own.working += 1;
    try {
      return await work();
    } finally {
      own.working -= 1;
    }
  };
};

const unreachable = (node: string, what: string, cause?: unknown): AppError =>
  new AppError('NODE_UNREACHABLE', { message: `node ${node} ${what}`, cause, data: { node } });
