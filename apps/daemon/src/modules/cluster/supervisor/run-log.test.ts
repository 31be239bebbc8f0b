import { AppError } from '@quorate/core/errors/app-error';
import { silentLogger } from '@quorate/kit/logger';
import { describe, expect, it } from 'vitest';
import { createRunLog } from './run-log';

describe('createRunLog', () => {
  it('reports the stage, the steps and the error', () => {
    const log = createRunLog(silentLogger);
    expect([log.stage(), log.lines(), log.error()]).toEqual(['starting', [], null]);
    log.setStage('joining');
    log.step('one');
    const error = new AppError('CA_MISSING', { message: 'no CA' });
    log.fail(error);
    expect([log.stage(), log.lines(), log.error()]).toEqual(['failed', ['one'], error]);
  });

  it('keeps only the latest 200 steps', () => {
    const log = createRunLog(silentLogger);
    for (let index = 0; index < 250; index += 1) log.step(`step ${index}`);
    expect([log.lines().length, log.lines()[0], log.lines().at(-1)]).toEqual([200, 'step 50', 'step 249']);
  });

  it('returns a copy of the lines that later steps do not change', () => {
    const log = createRunLog(silentLogger);
    log.step('one');
    const lines = log.lines();
    log.step('two');
    expect(lines).toEqual(['one']);
  });
});
