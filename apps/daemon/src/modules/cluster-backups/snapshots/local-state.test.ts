import { AppError } from '@quorate/core/errors/app-error';
import { silentLogger } from '@quorate/kit/logger';
import { expect, it } from 'vitest';
import { createLocalBackupState } from './local-state';

it('does not record a lost quorum as a failure of the backups', () => {
  const state = createLocalBackupState(
    { store: {} as never, clock: { now: () => 0 }, logger: silentLogger, onPublished: () => undefined },
    { replica: 'n1' } as never,
  );
  const outage = new AppError('NO_QUORUM', { message: 'too few voters are reachable' });
  state.failed(outage);
  state.recordProblem(outage);
  expect(state.now()).toMatchObject({ lastFailure: null, failuresInRow: 0 });
  state.failed(new AppError('DISK_FULL', { message: 'the disk is full' }));
  expect(state.now()).toMatchObject({ lastFailure: { code: 'DISK_FULL' }, failuresInRow: 1 });
});
