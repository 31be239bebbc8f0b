import { useQueries } from '@tanstack/react-query';
import { JobPhaseLabel } from '../../components/jobs/job-phase';
import { PageLink } from '../../components/page-link';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { formatShortId } from '../../lib/format';
import { jobQuery } from './job-queries';

/** Lists the jobs that a job depends on, each with its current phase. */
export const JobDependencies = ({ ids }: { readonly ids: readonly string[] }) => {
  const trpc = useTRPC();
  const queries = useQueries({ queries: ids.map((id) => jobQuery(trpc, id)) });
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
          <DependencyPhase query={queries[index]} />
        </li>
      ))}
    </ul>
  );
};

type DependencyQuery = {
  readonly data?: { readonly phase: Parameters<typeof JobPhaseLabel>[0]['phase'] } | undefined;
  readonly error: unknown;
};

const DependencyPhase = ({ query }: { readonly query: DependencyQuery | undefined }) => {
  if (query?.data) return <JobPhaseLabel phase={query.data.phase} />;
  if (query?.error)
    return (
      <span className="text-xs text-soft">
        {toApiFailure(query.error).code === 'NOT_FOUND' ? 'Deleted or expired' : 'Unknown'}
      </span>
    );
  return null;
};
