import { AppError } from '@quorate/core/errors/app-error';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { describe, expect, it } from 'vitest';
import type { TaskContext } from '../state/tasks';
import { delayFailureUntilNodeReturns } from './import-job';

const UNREACHABLE = new AppError('NODE_UNREACHABLE', { message: 'host n1 is not connected' });

const failStep = (error: AppError) => {
  const clock = createFakeClock();
  const cancellation = new AbortController();
  const state = { isNodeUp: false, failure: null as unknown };
  const task = {
    record: { node: 'n1' },
    run: { id: 'job', signal: cancellation.signal, progress: () => undefined },
    call: () => (state.isNodeUp ? Promise.resolve({ state: 'waiting' }) : Promise.reject(UNREACHABLE)),
  } as unknown as TaskContext;
  delayFailureUntilNodeReturns(clock, task, Promise.reject(error)).catch((failure: unknown) => {
    state.failure = failure;
  });
  return { clock, cancellation, state };
};

describe('an attempt of an import', () => {
  it('ends when its unreachable node responds again', async () => {
    const { clock, state } = failStep(UNREACHABLE);
    await clock.advance(100_000);
    expect(state.failure).toBeNull();
    state.isNodeUp = true;
    await clock.advance(1_000);
    expect(state.failure).toBe(UNREACHABLE);
  });

  it('waits for a limited time', async () => {
    const { clock, state } = failStep(UNREACHABLE);
    await clock.advance(121_000);
    expect(state.failure).toBe(UNREACHABLE);
  });

  it('can be canceled while it waits', async () => {
    const { clock, cancellation, state } = failStep(UNREACHABLE);
    await clock.advance(5_000);
    cancellation.abort('canceled');
    await clock.settle();
    expect(state.failure).toBe('canceled');
  });

  it('does not wait after another error', async () => {
    const error = new AppError('IMAGE_INVALID', { message: 'the disk is truncated' });
    const { clock, state } = failStep(error);
    await clock.settle();
    expect(state.failure).toBe(error);
  });
});
