/** The format of a job ID in requests and responses. `job-id.ts` explains its fields. */
import * as z from 'zod';

export const JOB_ID_PATTERN = /^[0-9a-z]{8,48}$/;
export const JobIdSchema = z.string().regex(JOB_ID_PATTERN, 'must be a job ID (8 to 48 lowercase letters and digits)');
