/** The job `maintenance.defragment`, with which a schedule starts the defragmentation of all members. */

import type { Task } from '@quorate/core/api/tasks';
import * as z from 'zod';
import { type DeclaredJobKind, defineJobKind } from '../../../jobs/job-kind';

/** The job ends once the operation has started. Its result names the task. */
export const defineDefragmentJob = (start: (by: string, signal: AbortSignal) => Promise<Task>): DeclaredJobKind =>
  defineJobKind({
    kind: 'maintenance.defragment',
    isInternal: true,
    schema: z.strictObject({}),
    run: async (_, { id, signal }) => ({ taskId: (await start(`job ${id}`, signal)).id }),
  });
