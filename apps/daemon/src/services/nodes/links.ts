/** The agents that have dialled this replica, by name, and what is said over their links. */
import { Duplex } from 'node:stream';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { Here, NodeLinks } from '../../here';
import { openWire, parseMessage, type Wire } from '../../kit/wire';

/** It may know this replica by several addresses, and dial again before the link of before is known to be dead. */
const LINKS_PER_NODE = 4;

type Answer = (input: unknown, by: { readonly node: string; readonly signal: AbortSignal }) => Promise<unknown>;

/** `links` is for other rooms. `attach` takes a connection whose other end has proven to be that node; `refusal` is asked before each of its asks. */
export const createLinks = (here: Pick<Here, 'signal'>) => {
  const wires = new Map<string, readonly Wire[]>();
  const answers = new Map<string, Answer>();
  const listeners: ((node: string) => void)[] = [];
  const wireTo = (node: string): Wire => {
    const wire = wires.get(node)?.at(-1);
    if (wire === undefined) throw unreachable(node, 'is not linked with this replica');
    return wire;
  };

  const links: NodeLinks = {
    call: async ({ node, call }, input, { signal, onProgress, operation }) => {
      // The job goes on at another replica, which joins the work.
      const isLeaving = () => here.signal.aborted || isAppError(signal.reason, 'STOPPING') || isAppError(signal.reason, 'CLAIM_LOST');
      const request = { name: call.name, input, ...(operation === undefined ? {} : { operation }) };
      return parseMessage(call.output, await wireTo(node).request(request, { signal, onProgress, isLeaving }), `the answer of ${node} to ${call.name}`);
    },
    open: async ({ node, stream }, input, signal) => {
      const opened = await wireTo(node).request({ name: stream.name, input }, { signal });
      if (opened instanceof Duplex) return opened;
      throw new AppError('NODE_UNFIT', { message: `${node} answered ${stream.name} with no stream` });
    },
    answer: ({ name, input, output }, answer) =>
      void answers.set(name, async (given, by) => output.parse(await answer(parseMessage(input, given, `the input of ${name}`), by))),
    linked: () => [...wires.keys()],
    onLinked: (listener) => void listeners.push(listener),
  };

  const attach = (node: string, socket: Duplex, refusal: () => AppError | null = () => null): Wire => {
    const wire = openWire(socket, {
      hasDialled: false,
      broken: (cause) => unreachable(node, 'has lost its link with this replica', cause),
      serve: async ({ name, input }, { signal }) => {
        const answer = answers.get(name);
        const refused = refusal() ?? (answer === undefined ? new AppError('NOT_FOUND', { message: `this replica does not answer ${name}` }) : null);
        if (refused !== null) throw refused;
        return answer?.(input, { node, signal });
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

const unreachable = (node: string, what: string, cause?: unknown): AppError =>
  new AppError('NODE_UNREACHABLE', { message: `the node ${node} ${what}`, cause, data: { node } });
