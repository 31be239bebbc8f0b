/** Checks the upload of a project's image against the project's budgets. */
import { type BudgetedProject, createBudgetError, getBudget } from '@quorate/core/compute/budgets';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import type { FilesSnapshot } from './store';

/**
 * Checks that a project may have another file. A file counts with its full size from the start of its upload, even if
 * another file has the same content. With the default of `uploadBytes`, a project must also leave as much of the file
 * quota free as it uses, so that a few projects cannot fill the quota together.
 *
 * @param upload.freeBytes - What would remain of `files.quota_bytes` after the upload.
 * @throws AppError `QUOTA_EXCEEDED`.
 */
export const requireUploadBudgets = (
  project: BudgetedProject,
  { sizeBytes, freeBytes }: { readonly sizeBytes: number; readonly freeBytes: number },
  { files, deletedByProject }: Pick<FilesSnapshot, 'files' | 'deletedByProject'>,
): void => {
  const own = files.filter(({ record }) => record.project === project.name);
  const ownBytes = own.reduce((sum, file) => sum + file.sizeBytes, sizeBytes);
  const remedy = 'Delete an image, or an unfinished upload with "quorate file delete NAME".';
  const checks = [
    ['uploads', { required: own.length + 1, remedy }],
    ['uploadBytes', { required: ownBytes, remedy }],
    [
      'deletedUploads',
      {
        required: (deletedByProject.get(project.name) ?? 0) + 1,
        remedy: 'A deleted file stops counting after 90 days.',
      },
    ],
  ] as const;
  for (const [budget, excess] of checks)
    if (excess.required > getBudget(project, budget)) throw createBudgetError(project, budget, excess);
  const { name, spec } = project;
  const hasDefaultLimit = spec.budgets.uploadBytes === undefined && Number.isFinite(getBudget(project, 'uploadBytes'));
  if (hasDefaultLimit && ownBytes > freeBytes)
    throw new AppError('QUOTA_EXCEEDED', {
      message: `project ${name} would use ${formatBytes(ownBytes)} of the cluster's file quota, and leave only ${formatBytes(freeBytes)} for other projects`,
      hint: `${remedy} An administrator can increase files.quota_bytes, or grant the space with "quorate project set ${name} --budget uploadBytes=LIMIT".`,
      data: { project: name, budget: 'uploadBytes' },
    });
};
