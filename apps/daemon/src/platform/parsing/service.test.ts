import { readFileSync } from 'node:fs';
import type { BudgetOverrides } from '@quorate/core/projects/budgets';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createCpuLimiter } from '../budgets/cpu-limiter';
import { bundleProgram } from '../testing/bundle-program';
import { createParsing } from './service';
import { testParser } from './testing/test-parser';

const member = (name: string, project: string) => ({ name, role: 'member', projectRoles: { [project]: 'developer' } });
const ADA = member('ada', 'shop');
const BOB = member('bob', 'blog');

const start = (budgets: BudgetOverrides = {}, timeoutMs = 60_000) => {
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const time = { ms: 0 };
  const clock = { monotonic: () => time.ms, sleep: async () => undefined };
  const cpu = createCpuLimiter({ clock, getProject: (name) => ({ name, spec: { budgets } }) });
  const parsing = createParsing({
    clock,
    cpu,
    signal: stop.signal,
    loadProgram: () => bundleProgram(`${import.meta.dirname}/testing/test-program.ts`),
    limits: { processes: 1, timeoutMs, heapMiB: 64 },
  });
  return { cpu, time, open: (caller = ADA) => parsing.open(caller, stop.signal) };
};

describe('a parser process', () => {
  it("returns the parser's output or error, and parses identical documents of a request once", async () => {
    const { parse } = start().open();
    const first = await parse(testParser, 'a');
    expect(first.pid).not.toBe(process.pid);
    expect([await parse(testParser, 'a'), await parse(testParser, 'b')]).toEqual([first, { ...first, count: 2 }]);
    await expect(parse(testParser, 'invalid')).rejects.toMatchObject({ code: 'OVA_INVALID', hint: 'Fix it.' });
  });

  it("is the first choice of the kernel's out-of-memory killer, and its death does not stop the service", async () => {
    const { pid } = await start().open().parse(testParser, 'a');
    expect(readFileSync(`/proc/${pid}/oom_score_adj`, 'utf8')).toBe('1000\n');
    const unit = readFileSync(new URL('../../../../../deploy/quorated.service', import.meta.url), 'utf8');
    expect(unit).toMatch(/^OOMPolicy=continue$/m);
  });

  it.each([
    ['backtrack', 500],
    ['allocate', 60_000],
    ['recurse', 60_000],
  ])('is replaced after a document makes it %s without end', async (document, timeoutMs) => {
    const { parse } = start({}, timeoutMs).open();
    await expect(parse(testParser, document)).rejects.toMatchObject({ data: { reason: 'DOCUMENT_TOO_COMPLEX' } });
    expect(await parse(testParser, 'a')).toMatchObject({ count: 1 });
  });

  it("serves another project before the rest of one project's documents", async () => {
    const { open } = start();
    const flood = ['a', 'b', 'c', 'd'].map((name) => open(member(name, 'shop')).parse(testParser, name));
    expect(await open(BOB).parse(testParser, 'e')).toMatchObject({ count: 2 });
    await Promise.all(flood);
  });
});

describe('a parsing session', () => {
  it("charges the parser's time, and ends at the overdraft", async () => {
    const { cpu, open } = start({ cpuSecondsPerMinute: 1 });
    cpu.find(ADA)?.charge(990);
    const { parse } = open();
    await parse(testParser, 'slow');
    await expect(parse(testParser, 'a')).rejects.toMatchObject({ data: { budget: 'cpuSecondsPerMinute' } });
  });

  it('lets other work run during a computation, and ends it at the overdraft', async () => {
    const { cpu, open, time } = start({ cpuSecondsPerMinute: 1 });
    const { pause } = open();
    let hasOtherWorkRun = false;
    setImmediate(() => {
      hasOtherWorkRun = true;
    });
    await pause();
    expect(hasOtherWorkRun).toBe(false);
    cpu.find(ADA)?.charge(2_000);
    time.ms += 20;
    await expect(pause()).rejects.toMatchObject({ code: 'RATE_LIMITED' });
    expect(hasOtherWorkRun).toBe(true);
  });
});
