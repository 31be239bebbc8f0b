import { AppError } from '@quorate/core/errors/app-error';
import { getCpuMsSince, type Parser } from '../parser';

const recurse = (): number => recurse() + 1;
let count = 0;

/** A parser whose document names its misbehavior. `count` is the number of documents that its process has parsed. */
export const testParser: Parser<string, { readonly pid: number; readonly count: number }> = {
  subject: 'the test document',
  parse: (document) => {
    if (document === 'invalid') throw new AppError('OVA_INVALID', { message: 'invalid', hint: 'Fix it.' });
    if (document === 'backtrack' && /^(a+)+$/.test(`${'a'.repeat(64)}!`)) count = 0;
    if (document === 'recurse') count = recurse();
    if (document === 'allocate') for (const kept: unknown[] = []; ;) kept.push(new Array(100_000).fill(0));
    for (const start = process.cpuUsage(); document === 'slow' && getCpuMsSince(start) < 20;);
    count += 1;
    return { pid: process.pid, count };
  },
};
