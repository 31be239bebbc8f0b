import type { Job } from '@quorate/core/api/jobs';

/** Explains why an unfinished job cannot be canceled. Returns null if the job can be canceled. */
export const getUncancelableReason = ({ isCancelable, isUndoing }: Job): string | null => {
  if (isCancelable) return null;
  return isUndoing
    ? 'The changes of the job are being undone.'
    : 'The job has passed its commit point, so it can no longer be canceled and continues until it has finished.';
};
