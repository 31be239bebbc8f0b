/** The agents that have dialled this replica, by name, and what is said over their links. */
import { Duplex } from 'node:stream';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { Here, NodeLinks } from '../../here';
import { openWire, parseMessage, type Wire } from '../../kit/wire';

/** It may know this replica by several addresses, and dial again before the link of before is known to be dead. */
const LINKS_PER_NODE = 4;

const STATUS_TIMEOUT_MS = { alive: 5_000, silent: 1_000 };

/** Asks of one node that are worked on at once, whether or not it still waits for them. */
const ASKS_AT_ONCE = 256;
/** Of each kind of ask: most may write to etcd. Claims are renewed often, which writes nothing. */
const PACE = { burst: 200, perSecond: 5 };
const PACES: Readonly<Record<string, typeof PACE>> = { 'claim.hold': { burst: 1_000, perSecond: 250 }, 'node.renew': { burst: 5, perSecond: 0.2 } };

type Answer = (input: unknown, by: { readonly node: string; readonly signal: AbortSignal }) => Promise<unknown>;

/** `links` is for other rooms. `attach` takes a connection whose other end has proven to be that node; `refusal` is asked before each of its asks. */
export const createLinks = (here: Pick<Here, 'signal'>, isAlive: (node: string) => boolean = () => true) => {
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
      const isLeaving = () => here.signal.aborted || isAppError(signal.reason, 'STOPPING') || isAppError(signal.reason, 'JOB_LEASE_LOST');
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
      throw new AppError('NODE_UNSCHEDULABLE', { message: `node ${node} did not return a stream for the ${stream.name} request` });
    },
    answer: ({ name, input, output }, answer) =>
      void answers.set(name, async (given, by) => output.parse(await answer(parseMessage(input, given, `the ${name} request`), by))),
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
          refusal() ?? (answer === undefined ? new AppError('NOT_FOUND', { message: `this replica does not support the ${name} request` }) : null);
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
  const nodes = new Map<string, { working: number; readonly buckets: Map<string, { readonly left: number; readonly atMs: number }> }>();
  return async ({ node, name }: { readonly node: string; readonly name: string }, work: () => Promise<unknown>): Promise<unknown> => {
    const own = nodes.get(node) ?? { working: 0, buckets: new Map() };
    nodes.set(node, own);
    const { burst, perSecond } = PACES[name] ?? PACE;
    const atMs = performance.now();
    const before = own.buckets.get(name) ?? { left: burst, atMs };
    const left = Math.min(burst, before.left + ((atMs - before.atMs) * perSecond) / 1_000);
    if (left < 1 || own.working >= ASKS_AT_ONCE) throw new AppError('RATE_LIMITED', { message: `node ${node} is sending too many requests` });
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
