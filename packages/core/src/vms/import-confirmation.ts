/** The rule that an imported VM does not start until a user has confirmed that its source is off. Pure. */

import * as z from 'zod';
import { AppError } from '../errors/app-error';
import { advice, step } from '../steps/advice';

/** The state of an imported VM. The VM cannot start while `isSourceOff` is false. */
export const VmImportStateSchema = z.object({
  isSourceOff: z.boolean(),
  /** Sentences about firmware state that differs from the preview. Absent if there are none. */
  notes: z.array(z.string().max(1_000)).max(3).optional(),
  /** Absent until the boot test has run, and if it was turned off. */
  bootTest: z
    .object({ outcome: z.enum(['passed', 'failed', 'inconclusive']), message: z.string().max(1_000) })
    .optional(),
});
export type VmImportState = z.infer<typeof VmImportStateSchema>;

type NamedVm = { readonly name: string; readonly imported?: VmImportState | undefined };

/** @throws AppError `IMPORT_NOT_CONFIRMED`. */
export const requireSourceIsOff = ({ name, imported }: NamedVm): void => {
  if (imported === undefined || imported.isSourceOff) return;
  throw new AppError('IMPORT_NOT_CONFIRMED', {
    message: `VM ${name} was imported, and cannot start until you confirm that its source is off`,
    hint: advice`Shut down the source VM, and disable its automatic start and HA. Then run ${step('confirm-vm-import', name)}.`,
  });
};

/** Returns sentences about the boot test and the firmware state of an import, for the CLI and the dashboard. */
export const describeImportResult = ({ bootTest, notes = [] }: Omit<VmImportState, 'isSourceOff'>): string =>
  [bootTest ? `Boot test ${bootTest.outcome}: ${bootTest.message}.` : 'No boot test has run.', ...notes].join(' ');
