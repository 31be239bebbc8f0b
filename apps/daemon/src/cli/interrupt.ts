import { AppError } from '@quorate/core/errors/app-error';

const SIGNALS = ['SIGINT', 'SIGTERM'] as const;

/**
 * Runs `action` with a signal that aborts on SIGINT or SIGTERM, so that the action can clean up before the process
 * exits.
 */
export const withInterruptSignal = async <T>(action: (signal: AbortSignal) => Promise<T>): Promise<T> => {
  const stop = new AbortController();
  const onSignal = () => stop.abort(new AppError('CANCELLED', { message: 'interrupted' }));
  for (const name of SIGNALS) process.once(name, onSignal);
  try {
    return await action(stop.signal);
  } finally {
    for (const name of SIGNALS) process.removeListener(name, onSignal);
  }
};
