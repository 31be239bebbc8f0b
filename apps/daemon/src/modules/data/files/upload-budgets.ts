/** Checks the upload of a project's image against the project's budgets. */

import { AppError } from '@quorate/core/errors/app-error';
import { type BudgetedProject, createBudgetError, getBudget } from '@quorate/core/projects/budgets';
import { formatBytes } from '@quorate/core/text/format';
import type { FilesSnapshot } from './store';

/** etcd keeps a marker of each deleted file for 90 days, so this many deleted files count as one file. */
const DELETED_PER_FILE = 50;

/**
 * Checks that a project may have another file. A file counts with its full size from the start of its upload, even if
 * another file has the same content. A project with a limited number of files must also leave as much of the file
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
  const limit = getBudget(project, 'resourcesPerKind');
  if (!Number.isFinite(limit)) return;
  const own = files.filter(({ record }) => record.project === project.name);
  const remedy = 'Delete an image, or an unfinished upload with "quorate file delete NAME".';
  const required = own.length + 1 + Math.floor((deletedByProject.get(project.name) ?? 0) / DELETED_PER_FILE);
  if (required > limit)
    throw createBudgetError(project, 'resourcesPerKind', {
      required,
      remedy: `${remedy} For 90 days, ${DELETED_PER_FILE} deleted files count as one file.`,
    });
  const ownBytes = own.reduce((sum, file) => sum + file.sizeBytes, sizeBytes);
  if (ownBytes > freeBytes)
    throw new AppError('QUOTA_EXCEEDED', {
      message: `project ${project.name} would use ${formatBytes(ownBytes)} of the cluster's file quota, and leave only ${formatBytes(freeBytes)} for other projects`,
      hint: `${remedy} An administrator can increase files.quota_bytes.`,
      data: { project: project.name },
    });
};
