/**
 * The warnings in the responses to the user's changes. The VM's page shows them until they are dismissed or the VM is
 * changed again. They are stored in the session's query cache, so signing out removes them.
 */
import type { Warning } from '@quorate/core/api/warnings';
import { type QueryClient, queryOptions, skipToken } from '@tanstack/react-query';

/** The latest warnings by the name of the resource that they concern. */
export const requestWarningsQuery = queryOptions<Readonly<Record<string, readonly Warning[]>>>({
  queryKey: ['request-warnings'],
  queryFn: skipToken,
  gcTime: Number.POSITIVE_INFINITY,
});

/** Replaces the warnings of a resource. An empty list removes them. */
export const setRequestWarnings = (queryClient: QueryClient, name: string, warnings: readonly Warning[]): void =>
  void queryClient.setQueryData(requestWarningsQuery.queryKey, (byName) => ({ ...byName, [name]: warnings }));

/** Replaces the warnings of the resource that a response names. */
export const reportResponseWarnings = (queryClient: QueryClient, response: unknown): void => {
  const { name, warnings = [] } = (response ?? {}) as {
    readonly name?: string;
    readonly warnings?: readonly Warning[];
  };
  // Some responses have warnings that are plain text, which their own pages show.
  if (name !== undefined && warnings.every(({ code }) => code !== undefined))
    setRequestWarnings(queryClient, name, warnings);
};
