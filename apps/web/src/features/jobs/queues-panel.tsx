'use client';

import type { Queue } from '@quorate/core/api/jobs';
import { inNaturalOrder } from '@quorate/core/cluster/natural-order';
import { useQuery } from '@tanstack/react-query';
import { Layers } from 'lucide-react';
import { useState } from 'react';
import { useFrame } from '../../components/frame';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { ListSearch, NothingFound, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import { useTRPC } from '../../lib/api-context';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { queuesQuery } from './job-queries';
import { type QueueAction, QueueItem } from './queue-item';

const queueDialog = createLazyDialog(() => import('./queue-dialogs').then((file) => file.QueueDialog));

/** Every queue: what waits and runs in it, how much may run at once, and how to hold it. */
export const QueuesPanel = () => {
  const { refusalFor } = useFrame();
  const search = useSearch();
  const query = useQuery(queuesQuery(useTRPC(), search));
  const [doing, setDoing] = useState<{ readonly action: QueueAction; readonly queue: Queue } | null>(null);
  const [news, setNews] = useState<string | null>(null);
  usePreloadDialogs(queueDialog);
  const queues = [...(query.data?.queues ?? [])].sort((one, other) => inNaturalOrder(one.name, other.name));
  const refusal = refusalFor('operator');
  const open = (action: QueueAction, queue: Queue): void => {
    setNews(null);
    setDoing({ action, queue });
  };
  return (
    <>
      {news !== null && (
        <Notice
          tone="ok"
          role="status"
          title={news}
          actions={
            <Button size="small" look="quiet" onClick={() => setNews(null)}>
              Dismiss
            </Button>
          }
        />
      )}
      <Panel title="Queues" note={query.data ? noteOf(queues, search) : undefined} flush>
        <ListSearch what="queues" placeholder="Name or “paused”" />
        <ListState
          query={query}
          what="The queues"
          isEmpty={queues.length === 0}
          empty={
            search !== '' ? (
              <NothingFound search={search} />
            ) : (
              <Empty icon={Layers} title="No queues yet">
                <p className="max-w-prose">
                  A queue is created automatically when the first job is added to it. Jobs that do not specify a queue
                  go to <code className="font-mono text-xs">default</code>. To keep one workload from delaying others,
                  give it a separate queue with a concurrency limit.
                </p>
              </Empty>
            )
          }
        >
          <ul aria-label="Queues" className="divide-y divide-line">
            {queues.map((queue) => (
              <QueueItem key={queue.name} queue={queue} refusal={refusal} onAct={(action) => open(action, queue)} />
            ))}
          </ul>
        </ListState>
      </Panel>
      {doing && (
        <queueDialog.Part
          key={`${doing.action} ${doing.queue.name}`}
          action={doing.action}
          queue={doing.queue}
          refusal={refusal}
          onClose={() => setDoing(null)}
          onDone={(text) => {
            setDoing(null);
            setNews(text);
          }}
        />
      )}
    </>
  );
};

const noteOf = (queues: readonly Queue[], search: string): string => {
  const paused = queues.filter(({ isPaused }) => isPaused).length;
  return `${queues.length} ${search === '' ? 'total' : 'found'}${paused === 0 ? '' : `, ${paused} paused`}`;
};
