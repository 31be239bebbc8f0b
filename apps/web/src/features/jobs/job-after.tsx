'use client';

import { useQueries } from '@tanstack/react-query';
import { JobPhaseMark } from '../../components/jobs/job-phase';
import { PageLink } from '../../components/page-link';
import { useTRPC } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { formatShortId } from '../../lib/format';
import { jobQuery } from './job-queries';

/** The jobs that one comes after, each with how far it is. */
export const JobAfter = ({ ids }: { readonly ids: readonly string[] }) => {
  const trpc = useTRPC();
  const found = useQueries({ queries: ids.map((id) => jobQuery(trpc, id)) });
  return (
    <ul aria-label="Depends on" className="flex flex-wrap gap-x-4 gap-y-1">
      {ids.map((id, index) => (
        <li key={id} className="inline-flex items-center gap-2">
          <PageLink
            href={`/jobs?id=${id}`}
            title={id}
            className="font-mono text-xs underline decoration-field underline-offset-4 hover:decoration-current"
          >
            {formatShortId(id)}
          </PageLink>
          <PhaseOf query={found[index]} />
        </li>
      ))}
    </ul>
  );
};

type Found = {
  readonly data?: { readonly phase: Parameters<typeof JobPhaseMark>[0]['phase'] } | undefined;
  readonly error: unknown;
};

const PhaseOf = ({ query }: { readonly query: Found | undefined }) => {
  if (query?.data) return <JobPhaseMark phase={query.data.phase} />;
  if (query?.error)
    return (
      <span className="text-xs text-soft">
        {readFailure(query.error).code === 'NOT_FOUND' ? 'Deleted or expired' : 'Unknown'}
      </span>
    );
  return null;
};
