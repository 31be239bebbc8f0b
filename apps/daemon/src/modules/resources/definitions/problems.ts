import type { PublishedFacts } from '@quorate/core/health/catalog';

/** Replaces the subjects of the given health checks. The monitoring module provides this function to the others. */
export type PublishProblems = (problems: Partial<PublishedFacts>) => void;
