'use client';

import type { Channel } from '@quorate/core/alerts/channel';
import type { AlertsOutput, Mute } from '@quorate/core/api/alerts';
import type { ConditionCode } from '@quorate/core/health/condition';
import { useQuery } from '@tanstack/react-query';
import { BellOff, BellPlus, CircleCheck } from 'lucide-react';
import type { ReactNode } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { ListSearch, NothingFound, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import { TimeText } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { capitalise, formatList } from '../../lib/format';
import { useDoing } from '../../lib/use-address-query';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { ToneMark } from '../../ui/tone-mark';
import { alertsQuery, kindLabels, severityLabels, useReadAlertsAgain } from './alert-queries';

const channelDialog = createLazyDialog(() => import('./alert-dialogs').then((file) => file.ChannelDialog));
const deleteDialog = createLazyDialog(() => import('./alert-dialogs').then((file) => file.DeleteChannelDialog));
const muteDialog = createLazyDialog(() => import('./alert-dialogs').then((file) => file.MuteDialog));

type Alert = AlertsOutput['alerts'][number];
type Doing =
  | { readonly action: 'set'; readonly channel: Channel | null }
  | { readonly action: 'delete'; readonly channel: Channel }
  | { readonly action: 'mute'; readonly alert: Alert };

/** The channels, what they were told, and what is muted. */
export const AlertsPage = () => {
  const { refusalFor } = useFrame();
  const query = useQuery(alertsQuery(useTRPC()));
  const search = useSearch();
  const fitting = useQuery(alertsQuery(useTRPC(), search));
  const listed = fitting.data?.channels ?? [];
  const [doing, setDoing] = useDoing<Doing>({ action: 'set', channel: null });
  usePreloadDialogs(channelDialog, deleteDialog, muteDialog);
  const { alerts = [], channels = [], mutes = [] } = query.data ?? {};
  const close = () => setDoing(null);
  return (
    <>
      <Panel
        title="Alert channels"
        note={fitting.data && `${listed.length} ${search === '' ? 'total' : 'found'}`}
        actions={
          <Button
            size="small"
            look="primary"
            icon={BellPlus}
            disabledReason={refusalFor('admin')}
            onClick={() => setDoing({ action: 'set', channel: null })}
          >
            Create channel
          </Button>
        }
        flush
      >
        <ListSearch what="channels" placeholder="Name, type or recipient" />
        <ListState
          query={fitting}
          what="The alert channels"
          isEmpty={listed.length === 0}
          empty={
            search !== '' ? (
              <NothingFound search={search} />
            ) : (
              <Empty icon={BellOff} title="No alert channels">
                <p className="max-w-prose">
                  Create a webhook, Slack, ntfy or email channel to be notified when an alert fires and when it is
                  resolved. Notifications are sent even if the cluster has lost quorum.
                </p>
              </Empty>
            )
          }
        >
          <ul aria-label="Alert channels" className="divide-y divide-line">
            {listed.map((channel) => (
              <ChannelItem key={channel.name} channel={channel} onAct={(action) => setDoing({ action, channel })} />
            ))}
          </ul>
        </ListState>
      </Panel>
      {query.data && (
        <Panel
          title="Alerts"
          note={`${alerts.filter(({ until }) => until === null).length} firing`}
          flush={alerts.length > 0}
        >
          {alerts.length === 0 ? (
            <Empty icon={CircleCheck} title="No alerts" />
          ) : (
            <ul aria-label="Alerts" className="divide-y divide-line">
              {alerts.map((alert) => (
                <AlertItem key={alert.id} alert={alert} onMute={() => setDoing({ action: 'mute', alert })} />
              ))}
            </ul>
          )}
        </Panel>
      )}
      {mutes.length > 0 && (
        <Panel title="Muted alerts" flush>
          <ul aria-label="Muted alerts" className="divide-y divide-line">
            {mutes.map((mute) => (
              <MuteItem key={`${mute.code} ${mute.subject}`} mute={mute} />
            ))}
          </ul>
        </Panel>
      )}
      {doing?.action === 'set' && (
        <channelDialog.Part edited={doing.channel} taken={channels.map(({ name }) => name)} onClose={close} />
      )}
      {doing?.action === 'delete' && <deleteDialog.Part name={doing.channel.name} onClose={close} />}
      {doing?.action === 'mute' && <muteDialog.Part alert={doing.alert} onClose={close} />}
    </>
  );
};

type ItemProps = {
  readonly title: ReactNode;
  readonly buttons: ReactNode;
  readonly below?: ReactNode;
  readonly children: ReactNode;
};

const Item = ({ title, buttons, below, children }: ItemProps) => (
  <li className="flex flex-col gap-2 px-4 py-3">
    <div className="flex flex-wrap items-center justify-between gap-x-4 gap-y-2">
      <div className="flex min-w-0 flex-1 basis-64 flex-col gap-0.5">
        <h3 className="flex flex-wrap items-center gap-x-3 font-semibold wrap-anywhere">{title}</h3>
        <p className="wrap-anywhere text-soft">{children}</p>
      </div>
      <div className="flex flex-wrap items-center gap-1">{buttons}</div>
    </div>
    {below}
  </li>
);

const ChannelItem = ({
  channel,
  onAct,
}: {
  readonly channel: Channel;
  readonly onAct: (action: 'set' | 'delete') => void;
}) => {
  const api = useApi();
  const { refusalFor } = useFrame();
  const { name, kind, origin, to, severity, quiet, failure } = channel;
  const test = useChange({
    run: (_input: undefined, once) => api.alerts.testChannel.mutate({ name }, once),
    onSettled: useReadAlertsAgain(),
  });
  return (
    <Item
      title={
        <>
          {name}
          {failure !== null && <ToneMark tone="warning">Failing</ToneMark>}
          <span role="status">
            {test.isSuccess && failure === null && <ToneMark tone="ok">Test notification sent</ToneMark>}
          </span>
        </>
      }
      buttons={
        <>
          <Button
            size="small"
            aria-label={`Test ${name}`}
            disabledReason={refusalFor('operator')}
            busy={test.isPending}
            onClick={() => test.mutate(undefined)}
          >
            Test
          </Button>
          <Button
            size="small"
            look="quiet"
            aria-label={`Edit ${name}…`}
            disabledReason={refusalFor('admin')}
            onClick={() => onAct('set')}
          >
            Edit…
          </Button>
          <Button
            size="small"
            look="quiet-danger"
            aria-label={`Delete ${name}…`}
            disabledReason={refusalFor('admin')}
            onClick={() => onAct('delete')}
          >
            Delete…
          </Button>
        </>
      }
      below={
        test.failure ? (
          <FailureNotice failure={test.failure} what="Failed to send the test notification" />
        ) : (
          failure !== null && <p className="wrap-anywhere text-warning">{capitalise(failure)}</p>
        )
      }
    >
      {kindLabels[kind]} to {to.length === 0 ? origin : formatList(to)}. {severityLabels[severity]}
      {quiet !== null &&
        severity !== 'critical' &&
        `, with quiet hours from ${quiet.from} to ${quiet.to} (${quiet.timeZone})`}
      .
    </Item>
  );
};

const AlertItem = ({
  alert: { title, severity, since, until, notifiedChannels, isMuted },
  onMute,
}: {
  readonly alert: Alert;
  readonly onMute: () => void;
}) => {
  const { refusalFor } = useFrame();
  return (
    <Item
      title={
        <>
          {title}{' '}
          <ToneMark tone={until === null ? severity : 'ok'}>
            {until === null ? capitalise(severity) : 'Resolved'}
          </ToneMark>
        </>
      }
      buttons={
        !isMuted && (
          <Button
            size="small"
            look="quiet"
            aria-label={`Mute: ${title}`}
            disabledReason={refusalFor('operator')}
            onClick={onMute}
          >
            Mute…
          </Button>
        )
      }
    >
      {until === null ? 'Firing since' : 'Fired from'} <TimeText at={since} />
      {until !== null && (
        <>
          {' '}
          to <TimeText at={until} />
        </>
      )}
      . {notifiedChannels.length === 0 ? 'No notifications sent' : `Sent to ${formatList(notifiedChannels)}`}
      {isMuted && '. Muted'}.
    </Item>
  );
};

const MuteItem = ({ mute: { code, subject, until, reason, by } }: { readonly mute: Mute }) => {
  const api = useApi();
  const { refusalFor } = useFrame();
  const label = subject === null ? code : `${code} (${subject})`;
  const unmute = useChange({
    run: (_input: undefined, once) =>
      api.alerts.unmute.mutate({ code: code as ConditionCode, ...(subject === null ? {} : { subject }) }, once),
    onSettled: useReadAlertsAgain(),
  });
  return (
    <Item
      title={label}
      buttons={
        <Button
          size="small"
          look="quiet"
          aria-label={`Unmute ${label}`}
          disabledReason={refusalFor('operator')}
          busy={unmute.isPending}
          onClick={() => unmute.mutate(undefined)}
        >
          Unmute
        </Button>
      }
      below={unmute.failure && <FailureNotice failure={unmute.failure} what="Failed to unmute the alert" />}
    >
      Muted until <TimeText at={until} />, by {by}
      {reason !== '' && `: ${reason}`}.
    </Item>
  );
};
