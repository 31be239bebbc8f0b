import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { FILES } from './arguments';
import { explainExit, formatExitRecord, toExit } from './exit-report';

it.each([
  { result: 'signal', hasLeaseExpired: true, aliveAtBytes: 0, reason: /killed because its host could not reach/ },
  { result: 'signal', hasLeaseExpired: true, aliveAtBytes: null, reason: /probably because its host could not reach/ },
  { result: 'signal', hasLeaseExpired: false, aliveAtBytes: 0, reason: /check the kernel log/ },
  { result: 'oom-kill', hasLeaseExpired: false, aliveAtBytes: 0, reason: /out-of-memory killer/ },
  { result: 'oom-kill', hasLeaseExpired: true, aliveAtBytes: 0, reason: /killed by the kernel's out-of-memory/ },
])("explains a SIGKILL without the watchdog's marker as $reason", async ({ result, reason, ...run }) => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-exit-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  await writeFile(join(dir, FILES.log), `${formatExitRecord('run', { result, code: 'killed', status: 'KILL' })}\n`);
  expect(await explainExit(dir, { run: 'run', ...run })).toEqual({
    detail: expect.stringMatching(reason),
    isHostFault: true,
  });
});

it.each([
  ['an abort', toExit(null, 'SIGABRT'), false],
  ['an error status', toExit(1, null), false],
  ['a handled SIGTERM', toExit(0, null), true],
  ['an exit together with the launcher', null, true],
])('decides whether the host has caused %s', async (_, exit, isHostFault) => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-exit-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  if (exit !== null) await writeFile(join(dir, FILES.log), `${formatExitRecord('run', exit)}\n`);
  expect(await explainExit(dir, { run: 'run', aliveAtBytes: 0 })).toMatchObject({ isHostFault });
});
