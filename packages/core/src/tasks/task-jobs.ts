/** Decides which jobs appear in the task list, and what each of them operates on. */
import type { Job } from '../api/jobs';
import type { Task } from '../api/tasks';
import { builtInRule } from '../jobs/built-in-kinds';
import { isBuiltInKind } from '../jobs/job-class';

/**
 * Returns true for every built-in kind that has a system queue, and for a reserved kind that only a newer replica
 * knows. Webhooks, commands and custom kinds belong to applications.
 */
export const isTaskKind = (kind: string): boolean => {
  const rule = builtInRule(kind);
  return rule === null ? isBuiltInKind(kind) : rule.queue !== undefined;
};

type JobTarget = Pick<Job, 'kind' | 'replica'> & { readonly payload: Readonly<Record<string, unknown>> };

/** Returns the resource that a built-in job operates on, or null if the job names none. */
export const getTaskSubject = (job: JobTarget): Task['subject'] => {
  const { kind, payload, replica } = job;
  const candidates = [
    ['image', kind.startsWith('image.') ? (payload['name'] ?? payload['image']) : null],
    ['policy', kind === 'vm.backup-policy' ? payload['policy'] : null],
    ['vm', kind.startsWith('vm.') && builtInRule(kind)?.hasProject ? (payload['vm'] ?? payload['name']) : null],
    ['pool', payload['pool']],
    ['replica', replica],
  ] as const;
  for (const [type, name] of candidates) if (typeof name === 'string') return { type, name };
  return null;
};
