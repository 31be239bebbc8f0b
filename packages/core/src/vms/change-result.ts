/** A change of a VM's spec: the power state that it requests, and the result that nodes report and records store. */

import * as z from 'zod';
import { errorChain, toAppError } from '../errors/app-error';
import { listSteps, stepsOf } from '../steps/advice';
import { StepSchema } from '../steps/step-schema';
import { isStorageWait } from './transient-error';

/** Absent for a plain start or stop. A reboot is a stop that turns into a start once it is applied. */
const CauseSchema = z.enum(['failover', 'reboot']).optional();
/** The power state that a start or a stop requests. `waitMs` and `isForced` have the same meaning as in `vm.stop`. */
export const DesiredPowerSchema = z.discriminatedUnion('state', [
  z.object({ state: z.literal('running'), cause: CauseSchema }),
  z.object({ state: z.literal('stopped'), waitMs: z.number().int().min(0), isForced: z.boolean(), cause: CauseSchema }),
]);
export type DesiredPower = z.infer<typeof DesiredPowerSchema>;

export const MAX_CHANGE_ERROR_LENGTH = 1_000;
export const ChangeErrorTextSchema = z.string().max(MAX_CHANGE_ERROR_LENGTH);
const MAX_CHANGE_STEPS = 4;
/** Steps are limited like the texts, because a node reports them and the VM's record stores them. */
const ChangeStepSchema = StepSchema.extend({
  action: z.string().max(64),
  target: ChangeErrorTextSchema.nullable(),
  command: ChangeErrorTextSchema,
});
/** The result of a node's last attempt to apply a change of a VM's spec. */
export const ChangeResultSchema = z.object({
  /** The ID of the change. Unlike a generation, an ID is not used again after a restore. */
  id: z.string().max(64),
  /** `retrying` means that the attempt failed and that a later attempt may succeed. `failed` is final. */
  state: z.enum(['applied', 'retrying', 'failed']),
  error: z
    .object({
      code: z.string().max(64),
      message: ChangeErrorTextSchema,
      hint: ChangeErrorTextSchema,
      steps: z.array(ChangeStepSchema).max(MAX_CHANGE_STEPS).optional(),
      /** True if the storage has not responded. While the change is retried, it counts as pending. */
      isStorageWait: z.boolean().optional(),
    })
    .nullable(),
});
export type ChangeResult = z.infer<typeof ChangeResultSchema>;

/** Converts any thrown value. The message includes the causes, and long texts are truncated. */
export const toChangeError = (thrown: unknown): NonNullable<ChangeResult['error']> => {
  const error = toAppError(thrown);
  const steps = listSteps(error).filter((item) => ChangeStepSchema.safeParse(item).success);
  return {
    code: error.code,
    message: errorChain(error).join(': ').slice(0, MAX_CHANGE_ERROR_LENGTH),
    hint: error.hint.slice(0, MAX_CHANGE_ERROR_LENGTH),
    ...stepsOf({ steps: steps.slice(0, MAX_CHANGE_STEPS) }),
    ...(isStorageWait(error) && { isStorageWait: true }),
  };
};
