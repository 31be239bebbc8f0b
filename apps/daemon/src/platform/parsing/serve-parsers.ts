import { createContext, Script } from 'node:vm';
import { toPlainError } from '@quorate/kit/plain-error';
import { getCpuMsSince, type ParseRequest, type ParseResponse, type Parser } from './parser';

/**
 * Responds to the daemon's requests in a parser process. The process enforces the deadline itself. A busy daemon
 * therefore causes no timeout, and the process does not keep running after the daemon was killed.
 */
export const serveParsers = (parsers: readonly Parser<never, unknown>[]): void => {
  // Only the timeout of `node:vm` can interrupt synchronous code, including a regular expression.
  const script = new Script('work()');
  const context = createContext();
  const respond = ({ subject, input, timeoutMs }: ParseRequest): ParseResponse => {
    const start = process.cpuUsage();
    try {
      const parser = parsers.find((candidate) => candidate.subject === subject);
      if (parser === undefined) throw new Error(`there is no parser for ${subject}`);
      context.work = () => parser.parse(input as never);
      const output: unknown = script.runInContext(context, { timeout: timeoutMs });
      return { kind: 'parsed', output, cpuMs: getCpuMsSince(start) };
    } catch (error) {
      const cpuMs = getCpuMsSince(start);
      const isTimeout = (error as NodeJS.ErrnoException).code === 'ERR_SCRIPT_EXECUTION_TIMEOUT';
      // A RangeError is a stack overflow, or a string or an array that is too long.
      if (isTimeout || error instanceof RangeError) return { kind: 'too-complex', cpuMs };
      return { kind: 'failed', error: toPlainError(error), cpuMs };
    }
  };
  process.on('message', (request: ParseRequest) => process.send?.(respond(request)));
};
