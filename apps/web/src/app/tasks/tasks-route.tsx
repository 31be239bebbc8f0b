import { describeTaskProgress, isTaskOpen, type Task } from '@quorate/core/api/tasks';
import { ListChecks } from 'lucide-react';
import { LINK_CLASSES } from '../../components/compute-components';
import { ListState } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { TASK_TONES, TaskCard } from '../../components/tasks/task-details';
import { useTaskList } from '../../components/tasks/task-queries';
import { TimeText } from '../../components/time-text';
import { capitalize, capitalizeSentence, formatSpan } from '../../lib/format';
import { pageLink } from '../../lib/page-link';
import { useQueryParams } from '../../lib/use-query-params';
import { DataTable } from '../../ui/data-table';
import { Drawer } from '../../ui/drawer';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { AppFrame } from '../app-frame';
import { getTaskLink, isFailed, toJoinTasks } from '../shell/tasks/task-items';

/** The open tasks and the results of the last 7 days. `?id=` opens a task with its steps and buttons. */
export const TasksRoute = () => <AppFrame title="Tasks">{() => <TasksPanel />}</AppFrame>;

const TasksPanel = () => {
  const query = useTaskList({ succeededJobs: true });
  const [params, updateQuery] = useQueryParams();
  const tasks = [...usePageContext().status.joins.flatMap(toJoinTasks), ...(query.data?.items ?? [])];
  const openTask = tasks.find(({ id }) => id === params.get('id'));
  return (
    <Panel title="Tasks" note={query.data?.isPartial && 'There may be more tasks than this list shows.'} flush>
      <ListState
        query={query}
        subject="The tasks"
        isEmpty={tasks.length === 0}
        empty={<Empty icon={ListChecks} title="No recent tasks" />}
      >
        <TaskTable tasks={tasks} onOpen={(id) => updateQuery({ id })} />
      </ListState>
      {openTask && (
        <Drawer open title="Task" onClose={() => updateQuery({ id: null })}>
          <TaskCard task={openTask} />
          {openTask.type === 'job' && (
            <PageLink href={pageLink('/jobs', { id: openTask.id })} className={LINK_CLASSES}>
              View job
            </PageLink>
          )}
        </Drawer>
      )}
    </Panel>
  );
};

const TaskTable = ({ tasks, onOpen }: { readonly tasks: readonly Task[]; readonly onOpen: (id: string) => void }) => (
  <DataTable
    label="Tasks"
    isWide
    rows={tasks}
    getRowId={({ id }) => id}
    columns={[
      {
        header: 'Task',
        truncate: 'normal',
        cell: ({ id, title }) => (
          <button type="button" className="font-medium hover:underline" onClick={() => onOpen(id)}>
            {title}
          </button>
        ),
        sortValue: ({ title }) => title,
      },
      { header: 'Target', truncate: 'normal', cell: (task) => <Target task={task} /> },
      {
        header: 'Result',
        cell: ({ state, percent }) => (
          <StatusLabel tone={TASK_TONES[state]}>
            {capitalize(state)} {state === 'running' && percent !== null && `${Math.floor(percent)}%`}
          </StatusLabel>
        ),
        sortValue: ({ state }) => state,
      },
      {
        header: 'Details',
        truncate: 'normal',
        cell: (task) =>
          isTaskOpen(task) || isFailed(task) ? capitalizeSentence(describeTaskProgress(task)) : task.notes[0],
      },
      { header: 'User', truncate: 'narrow', cell: ({ startedBy }) => startedBy },
      {
        header: 'Time',
        align: 'right',
        cell: ({ startedAt, endedAt }) => {
          const at = endedAt ?? startedAt;
          return at && <TimeText at={at} />;
        },
        sortValue: ({ startedAt, endedAt }) => endedAt ?? startedAt,
        isDescendingFirst: true,
      },
      {
        header: 'Duration',
        align: 'right',
        cell: ({ startedAt, endedAt }) =>
          startedAt && endedAt && formatSpan(Date.parse(endedAt) - Date.parse(startedAt)),
      },
    ]}
  />
);

const Target = ({ task }: { readonly task: Task }) => {
  const link = getTaskLink(task);
  if (!link?.href) return link?.name;
  return (
    <PageLink href={link.href} className="hover:underline">
      {link.name}
    </PageLink>
  );
};
