import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { toFullName } from '@quorate/core/resources/names';
import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { LIVE_FAST } from '../../lib/query-options';

/** Follows one VM. `data` is undefined until the first response, and null if the VM does not exist. */
export const useVm = (name: string) => {
  const query = useQuery(useTRPC().vms.get.queryOptions({ name }, LIVE_FAST));
  const { data, error, isPending, isFetchedAfterMount, refetch } = query;
  // For a member of one project, the replica resolves a name of the project `default` in the member's project.
  const isOtherVm = data !== undefined && data.metadata.fullName !== toFullName(name, DEFAULT_PROJECT);
  const isNotFound = error === null ? isOtherVm : ['NOT_FOUND', 'INVALID_INPUT'].includes(toApiFailure(error).code);
  // A refetch clears the error of a query that has no data, but the VM is still missing until the response arrives.
  const [missingName, setMissingName] = useState<string | null>(null);
  const isMissing = isPending ? missingName === name : isNotFound;
  if (isMissing !== (missingName === name)) setMissingName(isMissing ? name : null);
  return {
    data: isMissing ? null : data,
    error: isMissing ? null : error,
    isPending: isPending && !isMissing,
    isFetchedAfterMount,
    refetch,
  };
};
