// Records the progress of one run of the replica, from boot to shutdown.

import type { AppError } from '@quorate/core/errors/app-error';
import type { Logger } from '@quorate/kit/logger';

export type Stage = 'starting' | 'joining' | 'serving' | 'stopping' | 'failed' | 'waiting';

/** The progress of a run. Steps are written to the log, and local commands can follow them through the admin socket. */
export type RunLog = {
  readonly stage: () => Stage;
  readonly setStage: (stage: Stage) => void;
  readonly step: (line: string) => void;
  readonly fail: (error: AppError) => void;
  readonly lines: () => readonly string[];
  readonly error: () => AppError | null;
};

/** The number of steps is limited, because a start can wait for days. */
const MAX_LINES = 200;

/** Creates an empty run log in the `starting` stage. `onStep` is called for each new step. */
export const createRunLog = (
  logger: Logger,
  onStep: (stage: Stage, line: string) => void = () => undefined,
): RunLog => {
  let stage: Stage = 'starting';
  let error: AppError | null = null;
  const lines: string[] = [];
  return {
    stage: () => stage,
    setStage: (next) => {
      stage = next;
    },
    step: (line) => {
      lines.push(line);
      if (lines.length > MAX_LINES) lines.shift();
      logger.info({ stage, step: line }, 'step');
      onStep(stage, line);
    },
    fail: (failure) => {
      stage = 'failed';
      error = failure;
    },
    lines: () => [...lines],
    error: () => error,
  };
};
