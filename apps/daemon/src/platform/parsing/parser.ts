/** The declaration of a parser, and the messages between the daemon and a parser process. See DESIGN.md. */
import type { PlainError } from '@quorate/kit/plain-error';

/**
 * A pure, synchronous function that reads an untrusted document. Its input and output must be plain data, and its
 * output must be small. `main/parser-program.ts` must list it.
 */
export type Parser<Input, Output> = {
  /** Names the document in errors, such as "the user data". It also identifies the parser. */
  readonly subject: string;
  readonly parse: (input: Input) => Output;
};

/**
 * Runs a parser in another process.
 *
 * @throws The parser's AppError, or `INVALID_INPUT` if the document needs too much time or memory.
 */
export type Parse = <Input, Output>(parser: Parser<Input, Output>, input: Input) => Promise<Output>;

export type ParseRequest = { readonly subject: string; readonly input: unknown; readonly timeoutMs: number };

/** `cpuMs` is the CPU time that the document has cost. */
export type ParseResponse = { readonly cpuMs: number } & (
  | { readonly kind: 'parsed'; readonly output: unknown }
  | { readonly kind: 'failed'; readonly error: PlainError }
  | { readonly kind: 'too-complex' }
);

/** Returns the CPU time that this process has used since `start`, in milliseconds. */
export const getCpuMsSince = (start: NodeJS.CpuUsage): number => {
  const { user, system } = process.cpuUsage(start);
  return (user + system) / 1_000;
};
