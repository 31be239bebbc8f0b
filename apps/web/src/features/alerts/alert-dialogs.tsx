'use client';

import type { Channel, ChannelKind } from '@quorate/core/alerts/channel';
import type { Alert } from '@quorate/core/api/alerts';
import type { ConditionCode } from '@quorate/core/health/condition';
import { BellOff, Trash2 } from 'lucide-react';
import { useId, useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { useApi } from '../../lib/api-context';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Checkbox } from '../../ui/checkbox';
import { CopyBlock } from '../../ui/copy-block';
import { Dialog } from '../../ui/dialog';
import { SelectField } from '../../ui/select-field';
import { TextField } from '../../ui/text-field';
import { kindLabels, severityLabels, useReadAlertsAgain } from './alert-queries';

type Closing = { readonly onClose: () => void };

const optionsOf = <Value extends string>(labels: Readonly<Record<Value, string>>) =>
  (Object.keys(labels) as Value[]).map((value) => ({ value, label: labels[value] }));

/** `secret` null: this kind has none. */
const kindFields = {
  webhook: { example: 'https://hooks.example.net/quorate', secret: 'Signing secret', without: 'Leave empty to generate a secret.' },
  slack: { example: 'https://chat.example.net/hooks/…', secret: null, without: '' },
  ntfy: { example: 'https://ntfy.example.net/topic', secret: 'Access token', without: 'Required only if the topic is protected.' },
  mail: { example: 'smtp://user@mail.example.net:587', secret: 'Password', without: 'Required only if the URL contains a username.' },
} as const satisfies Record<ChannelKind, object>;

const draftOf = (channel: Channel | null) => ({
  name: channel?.name ?? '',
  kind: channel?.kind ?? 'webhook',
  url: '',
  secret: '',
  from: channel?.from ?? '',
  to: channel?.to.join(', ') ?? '',
  severity: channel?.severity ?? 'warning',
  quiet: channel?.quiet ?? null,
});
type Draft = ReturnType<typeof draftOf>;

const inputOf = ({ name, kind, url, secret, from, to, severity, quiet }: Draft) => ({
  ...{ name: name.trim(), kind, severity, quiet },
  ...(url.trim() === '' ? {} : { url: url.trim() }),
  ...(secret === '' || kindFields[kind].secret === null ? {} : { secret }),
  ...(kind === 'mail' ? { from: from.trim(), to: to.split(/[\s,]+/).filter((one) => one !== '') } : {}),
});

/** Makes a channel or changes one. `taken`: the names that there are. */
export const ChannelDialog = ({ edited, taken, onClose }: Closing & { readonly edited: Channel | null; readonly taken: readonly string[] }) => {
  const api = useApi();
  const formId = useId();
  const [draft, setDraft] = useState(() => draftOf(edited));
  const put = useChange({
    run: (input: ReturnType<typeof inputOf>, once) => api.alerts.putChannel.mutate(input, once),
    onSuccess: ({ secret }) => secret === null && onClose(),
    onSettled: useReadAlertsAgain(),
  });
  const isTaken = edited === null && put.isIdle && taken.includes(draft.name.trim());
  const refusal = useFrame().refusalFor('admin') ?? (isTaken ? 'A channel with this name already exists.' : null);
  if (put.data?.secret)
    return (
      <Dialog open onClose={onClose} title={`Channel ${put.data.channel.name} saved`} footer={<Button onClick={onClose}>Done</Button>}>
        <p>Quorate signs the webhook requests with this secret. Copy it now, because it cannot be displayed again.</p>
        <CopyBlock label="Secret" text={put.data.secret} />
      </Dialog>
    );
  return (
    <Dialog
      open
      onClose={onClose}
      title={edited === null ? 'Create alert channel' : `Edit ${edited.name}`}
      description="The URL and the secret are stored encrypted and cannot be displayed again."
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button look="primary" type="submit" form={formId} disabledReason={refusal} busy={put.isPending}>
            Save
          </Button>
        </>
      }
    >
      <form
        id={formId}
        className="flex flex-col gap-3"
        onSubmit={(event) => {
          event.preventDefault();
          if (refusal === null && !put.isPending) put.mutate(inputOf(draft));
        }}
      >
        {edited === null && (
          <TextField
            label="Name"
            required
            error={isTaken ? 'A channel with this name already exists.' : null}
            hint="Use lowercase, for example on-call."
            value={draft.name}
            onValue={(name) => setDraft({ ...draft, name })}
          />
        )}
        <TargetFields draft={draft} kept={edited?.kind === draft.kind ? edited.origin : null} onDraft={setDraft} />
        <WhenFields draft={draft} onDraft={setDraft} />
      </form>
      {put.failure && <FailureNotice failure={put.failure} what="Failed to save the channel" />}
    </Dialog>
  );
};

type FieldsProps = { readonly draft: Draft; readonly onDraft: (draft: Draft) => void };

/** `kept`: where it goes when no URL is given; null: one is needed. */
const TargetFields = ({ draft, kept, onDraft }: FieldsProps & { readonly kept: string | null }) => {
  const fields = kindFields[draft.kind];
  const text = (field: 'url' | 'secret' | 'from' | 'to') => ({
    value: draft[field],
    autoComplete: 'off',
    onValue: (value: string) => onDraft({ ...draft, [field]: value }),
  });
  return (
    <>
      <SelectField label="Type" size="normal" options={optionsOf(kindLabels)} value={draft.kind} onValue={(kind) => onDraft({ ...draft, kind })} />
      <TextField
        label="URL"
        mono
        required={kept === null}
        placeholder={fields.example}
        {...(kept === null ? {} : { hint: `Leave empty to keep the current URL (${kept}).` })}
        {...text('url')}
      />
      {fields.secret !== null && (
        <TextField
          label={fields.secret}
          type="password"
          hint={kept === null ? fields.without : 'Leave empty to keep the current value. If you change the host in the URL, enter the value again.'}
          {...text('secret')}
        />
      )}
      {draft.kind === 'mail' && (
        <>
          <TextField label="Sender" required {...text('from')} />
          <TextField label="Recipients" required hint="Separate multiple email addresses with commas." {...text('to')} />
        </>
      )}
    </>
  );
};

const WhenFields = ({ draft, onDraft }: FieldsProps) => {
  const { quiet } = draft;
  const night = () => ({ from: '22:00', to: '07:00', timeZone: Intl.DateTimeFormat().resolvedOptions().timeZone });
  return (
    <>
      <SelectField
        label="Severity"
        size="normal"
        options={optionsOf(severityLabels)}
        value={draft.severity}
        onValue={(severity) => onDraft({ ...draft, severity })}
      />
      <Checkbox checked={quiet !== null} onChange={(isOn) => onDraft({ ...draft, quiet: isOn ? night() : null })}>
        <span className="font-medium">Quiet hours</span>
        <span className="block text-soft">During quiet hours, only critical alerts are sent. Other alerts are sent afterward if they are still firing.</span>
      </Checkbox>
      {quiet !== null && (
        <div className="grid grid-cols-2 gap-3 sm:grid-cols-3">
          <TextField label="From" type="time" required value={quiet.from} onValue={(from) => onDraft({ ...draft, quiet: { ...quiet, from } })} />
          <TextField label="To" type="time" required value={quiet.to} onValue={(to) => onDraft({ ...draft, quiet: { ...quiet, to } })} />
          <TextField label="Time zone" required value={quiet.timeZone} onValue={(timeZone) => onDraft({ ...draft, quiet: { ...quiet, timeZone } })} />
        </div>
      )}
    </>
  );
};

export const DeleteChannelDialog = ({ name, onClose }: Closing & { readonly name: string }) => {
  const api = useApi();
  const change = useChange({
    run: (_input: undefined, once) => api.alerts.deleteChannel.mutate({ name }, once),
    onSuccess: onClose,
    onSettled: useReadAlertsAgain(),
  });
  return (
    <ConfirmDialog
      title={`Delete ${name}?`}
      name={name}
      verb="Delete channel"
      icon={Trash2}
      refusal={useFrame().refusalFor('admin')}
      busy={change.isPending}
      failure={change.failure}
      what="Failed to delete the channel"
      onConfirm={() => change.mutate(undefined)}
      onClose={onClose}
    >
      <p>The channel will receive no further notifications, even when a firing alert is resolved. Its URL and secret are deleted.</p>
    </ConfirmDialog>
  );
};

const SPANS = { '1h': '1 hour', '1d': '1 day', '7d': '7 days', '30d': '30 days' } as const;

export const MuteDialog = ({ alert: { code, subject, title }, onClose }: Closing & { readonly alert: Alert }) => {
  const api = useApi();
  const [span, setSpan] = useState<keyof typeof SPANS>('1d');
  const [reason, setReason] = useState('');
  const input = { code: code as ConditionCode, for: span, ...(subject === null ? {} : { subject }), ...(reason.trim() === '' ? {} : { reason }) };
  const change = useChange({ run: (asked: typeof input, once) => api.alerts.mute.mutate(asked, once), onSuccess: onClose, onSettled: useReadAlertsAgain() });
  return (
    <ConfirmDialog
      title="Mute this alert?"
      name={null}
      verb="Mute"
      icon={BellOff}
      look="primary"
      refusal={useFrame().refusalFor('operator')}
      busy={change.isPending}
      failure={change.failure}
      what="Failed to mute the alert"
      onConfirm={() => change.mutate(input)}
      onClose={onClose}
    >
      <p>
        <span className="font-medium">{title}</span> No notifications are sent for this alert while it is muted. The health check is still shown on the Overview
        page.
      </p>
      <SelectField label="Duration" size="normal" options={optionsOf(SPANS)} value={span} onValue={setSpan} />
      <TextField label="Reason" maxLength={80} value={reason} onValue={setReason} />
    </ConfirmDialog>
  );
};
