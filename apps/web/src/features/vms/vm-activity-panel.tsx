import type { VmActivityItem } from '@quorate/core/api/vm-activity';
import { useInfiniteQuery } from '@tanstack/react-query';
import { History } from 'lucide-react';
import { JobPhaseLabel } from '../../components/jobs/job-phase';
import { ListState } from '../../components/list-state';
import { PageLink } from '../../components/page-link';
import { TextWithTimes } from '../../components/text-with-times';
import { TimeText } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { pageLink } from '../../lib/page-link';
import { LIVE, PAGINATED } from '../../lib/query-options';
import { useQueryParams } from '../../lib/use-query-params';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { Segmented } from '../../ui/segmented';

const FILTERS = [
  { value: '', label: 'Everything' },
  { value: 'requests', label: 'Changes by users' },
] as const;

/** The Activity tab: who changed what, with the VM's jobs and events, under all of the VM's names. */
export const VmActivityPanel = ({ name }: { readonly name: string }) => {
  const [params, updateParams] = useQueryParams();
  const only = params.get('only') === 'requests' ? 'requests' : undefined;
  const query = useInfiniteQuery(
    useTRPC().vms.activity.infiniteQueryOptions({ name, only }, { ...PAGINATED, ...LIVE }),
  );
  const pages = query.data?.pages ?? [];
  const items = pages.flatMap((page) => page.items);
  const filter = (
    <Segmented label="Show" segments={FILTERS} value={only ?? ''} onChange={(value) => updateParams({ only: value })} />
  );
  return (
    <Panel title="Activity" actions={filter} flush>
      {pages.some(({ isIncomplete }) => isIncomplete) && (
        <p role="status" className="border-b border-line px-4 py-2 text-xs text-soft">
          Some items may be missing, because only the newest part of a long log is searched.
        </p>
      )}
      <ListState
        query={query}
        subject="The activity"
        isEmpty={items.length === 0}
        loadMoreLabel="Show older activity"
        empty={<Empty icon={History} title="No activity found for this VM" />}
      >
        <ul aria-label="Activity" className="divide-y divide-line">
          {items.map((item) => (
            <ActivityRow key={item.id} {...item} />
          ))}
        </ul>
      </ListState>
    </Panel>
  );
};

const ActivityRow = ({ at, source, user, summary, detail, changes, job, error }: VmActivityItem) => (
  <li className="grid grid-cols-[auto_1fr] gap-x-4 gap-y-1 px-4 py-2.5 sm:grid-cols-[9rem_9rem_1fr]">
    <span className="text-faint">
      <TimeText at={at} />
    </span>
    <span className={`wrap-anywhere ${user === null ? 'text-faint' : ''}`}>{user ?? 'event'}</span>
    <div className="flex min-w-0 flex-col gap-1 wrap-anywhere max-sm:col-span-2">
      <div className="flex flex-wrap items-center gap-x-3">
        <span className={source === 'event' ? '' : 'font-medium'}>{summary}</span>
        {detail && (
          <span className="text-soft">
            <TextWithTimes text={detail} />
          </span>
        )}
        {job?.phase && (
          <PageLink
            href={pageLink('/jobs', { id: job.id })}
            title="View the job"
            className="ml-auto flex min-h-6 items-center text-xs hover:underline"
          >
            <JobPhaseLabel phase={job.phase} />
          </PageLink>
        )}
        {job?.phase === null && <span className="ml-auto text-xs text-faint">job no longer retained</span>}
      </div>
      {changes.map(({ field, before, after }) => (
        <p key={field}>
          <span className="text-soft">{field}:</span> {before ?? 'none'} →{' '}
          <span className="font-medium">{after ?? 'none'}</span>
        </p>
      ))}
      {error && <p className="text-xs text-critical">{error}</p>}
    </div>
  </li>
);
