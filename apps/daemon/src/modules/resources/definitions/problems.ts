import type { ComputeFacts } from '@quorate/core/health/compute-messages';

/** Replaces the subjects of the given health checks. The monitoring module provides this function to the others. */
export type PublishProblems = (problems: Partial<ComputeFacts>) => void;
