/**
 * Bad days: what happens to hosts, what the product promises then, and the proof on real replicas. `npm run badday` plays them; docs/concepts/failure-scenarios.md lists them.
 *
 * A topic is a file in `days/` with days that share one cluster, each replica in a network namespace of its own. A day begins with all replicas as voters
 * and ends so again, unless it says that it uses its cluster up. Whatever was acknowledged on the way has to be there afterwards, at every replica.
 */
import type { Stage } from './stage';

export type Row = {
  /** One word or a few, in kebab-case; unique. */
  readonly name: string;
  /** What happens, as somebody would tell it the next morning. */
  readonly injected: string;
  readonly promised: string;
  /** Who brings it back: nobody, or a person with this one command, which works in that state. */
  readonly by: 'nobody' | `Run "${string}"${string}`;
};

export type BadDay = Row & {
  /** Injects it, and resolves to what was seen, with figures. Throws when the promise is not kept. */
  readonly play: (stage: Stage) => Promise<string>;
  /** The next day gets a new cluster. */
  readonly usesUp?: boolean;
};

/** `broken`: the promise was not kept. */
export type Seen = {
  readonly row: Row;
  readonly outcome: 'kept' | 'broken';
  readonly seen: string;
  readonly seconds: number;
};

/** `onInterrupt`: what has to be taken away when somebody ends the program in the middle. */
export type TopicRun = {
  readonly isAsked: (row: Row) => boolean;
  readonly dir: string;
  readonly say: (line: string) => void;
  readonly onInterrupt: (close: () => Promise<void>) => void;
};

export type Topic = {
  readonly name: string;
  readonly about: string;
  readonly rows: readonly Row[];
  /** Why it cannot be played here; null: it can. */
  readonly obstacle: () => Promise<string | null>;
  readonly run: (asked: TopicRun) => AsyncIterable<Seen>;
};
