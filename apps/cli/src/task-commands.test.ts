// Tests `quorate task` against the daemon's admin socket with fake services.

import type { Task } from '@quorate/core/api/tasks';
import { AppError } from '@quorate/core/errors/app-error';
import { toFakeSteps } from '@quorate/daemon/api/testing/fake-operations';
import { expect, it } from 'vitest';
import { useFakeDaemon } from './testing/fake-daemon';
import type { CommandOptions } from './testing/run-command';

const daemon = useFakeDaemon();
const quorate = (line: string, options?: CommandOptions) => daemon.run(line.split(' '), options);
const UPDATE = {
  kind: 'host.update',
  title: 'Update of n1',
  steps: toFakeSteps('checking safety', 'installing updates'),
};

it('lists and shows a stopped operation with its steps and its log, and resumes it', async () => {
  const failure = { code: 'OPERATION_FAILED', message: 'apt failed', hint: null, log: 'dpkg: error' };
  const { id } = daemon.fake.operations.add({ ...UPDATE, state: 'stopped', failure });
  expect((await quorate('task list')).out).toMatch(/Update of n1 .*stopped .*installing updates: apt failed/);
  expect((await quorate(`task show ${id}`)).out).toMatch(
    /\[x\] checking safety\n\[>\] installing updates\n\ndpkg: error\n.*task resume/,
  );
  expect(await quorate('task show --wait host.update')).toMatchObject({
    status: 69,
    err: expect.stringContaining('apt failed'),
  });
  expect(await quorate('task resume host.update')).toMatchObject({ status: 0, out: 'Update of n1: succeeded\n' });
});

it('keeps waiting while the leader restarts, and fails for an interrupted operation', async () => {
  const { operations } = daemon.fake;
  const task = operations.add({ ...UPDATE, state: 'running' });
  let reads = 0;
  const list = async (): Promise<Task[]> => {
    reads += 1;
    if (reads === 2) throw new AppError('NO_LEADER', { message: 'the leader restarts' });
    return [reads === 1 ? task : { ...task, state: 'interrupted' }];
  };
  daemon.fake = { ...daemon.fake, operations: { ...operations, list } };
  expect((await quorate(`task show --wait ${task.id}`)).err).toMatch(
    /^installing updates\n.*OPERATION_FAILED: Update of n1: interrupted/s,
  );
});

it('cancels the operation that is in the way of a restore only on request', async () => {
  const task = daemon.fake.operations.add({ ...UPDATE, state: 'paused' });
  await quorate('cluster restore apply quorate-20260606T031500Z.db', { answer: 'n' });
  expect(task.state).toBe('paused');
  await quorate('cluster restore apply quorate-20260606T031500Z.db', { answer: 'y' });
  expect(task.state).toBe('canceled');
});

it('cancels no operation for a backup that does not exist', async () => {
  const task = daemon.fake.operations.add({ ...UPDATE, state: 'paused' });
  const plan = () => Promise.reject(new AppError('NOT_FOUND', { message: 'no such backup' }));
  daemon.fake = { ...daemon.fake, restore: { ...daemon.fake.restore, plan } };
  const { err } = await quorate('cluster restore apply quorate-20260606T031501Z.db --cancel-operations --yes');
  expect([err, task.state]).toEqual([expect.stringContaining('no such backup'), 'paused']);
});
