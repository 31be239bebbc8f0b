import type { Queue } from '@quorate/core/api/jobs';
import { compareNatural } from '@quorate/core/text/natural-order';
import { useQuery } from '@tanstack/react-query';
import { Layers } from 'lucide-react';
import { useState } from 'react';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { ListSearch, NothingFound, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { useTRPC } from '../../lib/api-context';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { queuesQuery } from './job-queries';
import { type QueueAction, QueueItem } from './queue-item';

const queueDialog = createLazyDialog(() => import('./queue-dialogs').then((file) => file.QueueDialog));

/** Lists all queues with their job counts and limits, and lets an operator pause, resume, drain or limit a queue. */
export const QueuesPanel = () => {
  const { disabledReasonFor } = usePageContext();
  const search = useSearch();
  const query = useQuery(queuesQuery(useTRPC(), search));
  const [dialog, setDialog] = useState<{ readonly action: QueueAction; readonly queue: Queue } | null>(null);
  const [message, setMessage] = useState<string | null>(null);
  usePreloadDialogs(queueDialog);
  const queues = [...(query.data?.queues ?? [])].sort((a, b) => compareNatural(a.name, b.name));
  const disabledReason = disabledReasonFor('operator');
  const openDialog = (action: QueueAction, queue: Queue): void => {
    setMessage(null);
    setDialog({ action, queue });
  };
  return (
    <>
      {message !== null && (
        <Notice
          tone="ok"
          role="status"
          title={message}
          actions={
            <Button size="small" variant="quiet" onClick={() => setMessage(null)}>
              Dismiss
            </Button>
          }
        />
      )}
      <Panel title="Queues" note={query.data ? formatQueueCount(queues, search) : undefined} flush>
        <ListSearch itemsName="queues" placeholder="Name or “paused”" />
        <ListState
          query={query}
          subject="The queues"
          isEmpty={queues.length === 0}
          empty={search !== '' ? <NothingFound search={search} /> : <Empty icon={Layers} title="No queues yet" />}
        >
          <ul aria-label="Queues" className="divide-y divide-line">
            {queues.map((queue) => (
              <QueueItem
                key={queue.name}
                queue={queue}
                disabledReason={disabledReason}
                onAction={(action) => openDialog(action, queue)}
              />
            ))}
          </ul>
        </ListState>
      </Panel>
      {dialog && (
        <queueDialog.Component
          key={`${dialog.action} ${dialog.queue.name}`}
          action={dialog.action}
          queue={dialog.queue}
          disabledReason={disabledReason}
          onClose={() => setDialog(null)}
          onDone={(text) => {
            setDialog(null);
            setMessage(text);
          }}
        />
      )}
    </>
  );
};

const formatQueueCount = (queues: readonly Queue[], search: string): string => {
  const paused = queues.filter(({ isPaused }) => isPaused).length;
  return `${queues.length} ${search === '' ? 'total' : 'found'}${paused === 0 ? '' : `, ${paused} paused`}`;
};
