/** Applies a state in steps. A step that fails is reported, and does not block the steps that do not depend on it. */
import { isDeepStrictEqual } from 'node:util';
import { toAppError } from '@quorate/core/errors/app-error';
import type { Failure } from './protocol';

/** A step without `input` always runs. The other fields describe the failure if the step throws. */
type Step = Partial<Omit<Failure, 'message'>> & { readonly subject: string; readonly input?: unknown };
/** The input with which each step last succeeded, by the step's subject. Inputs must not be modified. */
export type AppliedSteps = Map<string, unknown>;
export type Pass = ReturnType<typeof startPass>;

/**
 * Starts one pass. With `isRepair`, every step compares its part with the kernel. Otherwise, unchanged steps are
 * skipped.
 */
export const startPass = (applied: AppliedSteps, isRepair: boolean) => {
  if (isRepair) applied.clear();
  const failures: Failure[] = [];
  return {
    isRepair,
    failures,
    /** Returns true if the step succeeded or was skipped. `work` can also return its failures. */
    run: async ({ subject, input, ...failure }: Step, work: () => Promise<unknown>): Promise<boolean> => {
      if (input !== undefined && isDeepStrictEqual(applied.get(subject), input)) return true;
      applied.delete(subject);
      const found = await work().then(
        (result): Failure[] => (Array.isArray(result) ? result : []),
        (error: unknown) => [
          { taps: [], ...failure, message: `failed to configure ${subject}: ${toAppError(error).message}` } as Failure,
        ],
      );
      failures.push(...found);
      if (found.length === 0) applied.set(subject, input);
      return found.length === 0;
    },
  };
};
