import { useInfiniteQuery } from '@tanstack/react-query';
import { ListTodo } from 'lucide-react';
import * as z from 'zod';
import { LINK_CLASSES } from '../../components/compute-components';
import { JobPhaseLabel } from '../../components/jobs/job-phase';
import { ListSearch, searchInput, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { RelativeTime } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { useProjectOptions } from '../../lib/project-context';
import { LIVE, PAGINATED } from '../../lib/query-options';
import { useQueryParams } from '../../lib/use-query-params';
import { DataTable } from '../../ui/data-table';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { JobDrawer } from './job-drawer';

const NamedPayloadSchema = z.object({ name: z.string().nullish(), vm: z.string().nullish() });

const getResourceName = (payload: unknown): string => {
  const named = NamedPayloadSchema.safeParse(payload).data;
  return named?.name ?? named?.vm ?? '';
};

/** Lists the jobs of the current project for a member, who may not read queues or workers. `?id=` opens a job. */
export const ProjectTasksPanel = () => {
  const { disabledReasonFor } = usePageContext();
  const [params, updateQuery] = useQueryParams();
  const query = useInfiniteQuery(
    useTRPC().jobs.list.infiniteQueryOptions(
      { limit: 50, ...searchInput(useSearch()) },
      { ...PAGINATED, ...useProjectOptions(), ...LIVE },
    ),
  );
  const jobs = query.data?.pages.flatMap((page) => page.jobs) ?? [];
  const openId = params.get('id');
  const close = (): void => updateQuery({ id: null });
  return (
    <Panel title="Recent tasks" flush>
      <ListSearch itemsName="tasks" placeholder="VM, image or error" />
      <ListState
        query={query}
        subject="The tasks"
        isEmpty={jobs.length === 0}
        empty={<Empty icon={ListTodo} title="No tasks found" />}
        loadMoreLabel="Show older tasks"
      >
        <DataTable
          label="Tasks"
          rows={jobs}
          getRowId={({ id }) => id}
          columns={[
            {
              header: 'Task',
              cell: ({ id, kind, payload }) => (
                <>
                  <button type="button" className={LINK_CLASSES} onClick={() => updateQuery({ id })}>
                    {kind}
                  </button>
                  <span className="block max-w-md truncate text-xs text-soft">{getResourceName(payload)}</span>
                </>
              ),
              sortValue: ({ kind }) => kind,
            },
            { header: 'State', cell: ({ phase }) => <JobPhaseLabel phase={phase} />, sortValue: ({ phase }) => phase },
            {
              header: 'Created',
              cell: ({ createdAt }) => <RelativeTime at={createdAt} />,
              sortValue: ({ createdAt }) => createdAt,
              isDescendingFirst: true,
            },
          ]}
          isPartial={query.hasNextPage}
        />
      </ListState>
      {openId !== null && (
        <JobDrawer
          key={openId}
          id={openId}
          pausedQueues={[]}
          disabledReason={disabledReasonFor('developer')}
          onMessage={close}
          onClose={close}
        />
      )}
    </Panel>
  );
};
