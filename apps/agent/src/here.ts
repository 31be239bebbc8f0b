/** What a part of the agent may know of the node that it runs on. Each picks what it needs, as the rooms of `services` do of `Here`. Types only. */
import type { Duplex } from 'node:stream';
import type { NodeAsk, NodeCall, NodeStream, Progress } from '@quorate/core/compute/link';
import type { Clock } from '@quorate/kit/clock';
import type { Closer } from '@quorate/kit/closer';
import type { Logger } from '@quorate/kit/logger';
import type { z } from 'zod';

export type AgentHere = {
  /** The agent's own, mode 0700: each part keeps a directory in it. */
  readonly dir: string;
  /** PATH, for QEMU and its tools. */
  readonly searchPath: string;
  readonly logger: Logger;
  readonly clock: Clock;
  /** The agent ends; its machines go on. */
  readonly signal: AbortSignal;
  readonly closer: Pick<Closer, 'push'>;
  readonly handle: <I extends z.ZodType, O extends z.ZodType>(
    call: NodeCall<I, O>,
    work: (input: z.output<I>, run: Run) => Promise<z.input<O>>,
  ) => void;
  /** What `open` resolves to is joined with the replica's end, both ways; what it throws is the replica's error. */
  readonly serve: <I extends z.ZodType>(
    stream: NodeStream<I>,
    open: (input: z.output<I>, signal: AbortSignal) => Promise<Duplex>,
  ) => void;
  /** Tries one replica after the other until one answers or the signal aborts; so what is asked must bear being repeated. Throws what a replica refused with. */
  readonly ask: <I extends z.ZodType, O extends z.ZodType>(
    ask: NodeAsk<I, O>,
    input: z.input<I>,
    signal: AbortSignal,
  ) => Promise<z.output<O>>;
};

export type Run = { readonly signal: AbortSignal; readonly progress: (progress: Progress) => void };
