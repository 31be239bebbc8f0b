/** The rule that an imported VM does not start until a user has confirmed that its source is off. Pure. */
import { z } from 'zod';
import { AppError } from '../errors/app-error';

/** The state of an imported VM. The VM cannot start while `isSourceOff` is false. */
export const VmImportStateSchema = z.object({
  isSourceOff: z.boolean(),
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
    hint: `Shut down the source VM, and disable its automatic start. Then run "quorate vm confirm-import ${name}".`,
  });
};

/** Returns a sentence about the boot test of an import, for the CLI and the dashboard. */
export const describeImportBootTest = ({ bootTest }: Pick<VmImportState, 'bootTest'>): string =>
  bootTest === undefined ? 'No boot test has run.' : `Boot test ${bootTest.outcome}: ${bootTest.message}.`;
