// The dialogs of the Alerts page, which create, edit and delete an alert channel, and mute an alert.

import type { Channel, ChannelKind } from '@quorate/core/api/alert-channels';
import { MuteInputSchema, PutChannelInputSchema } from '@quorate/core/api/alerts';
import type { Incident } from '@quorate/core/api/incidents';
import type { HealthCheckCode } from '@quorate/core/health/catalog';
import { BellOff, Trash2 } from 'lucide-react';
import { useFormContext } from 'react-hook-form';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FormCheckbox, FormSelect, FormText } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { toList, toOptional } from '../../components/form/form-rules';
import { NameField } from '../../components/form/name-field';
import { useApiForm } from '../../components/form/use-api-form';
import { useApi } from '../../lib/api-context';
import { rebaseEdit } from '../../lib/edit';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { CopyBlock } from '../../ui/copy-block';
import { Dialog } from '../../ui/dialog';
import { CHANNEL_KIND_LABELS, SEVERITY_LABELS, useInvalidateAlerts } from './alert-queries';

type DialogProps = { readonly onClose: () => void };

const toOptions = <Value extends string>(labels: Readonly<Record<Value, string>>) =>
  (Object.keys(labels) as Value[]).map((value) => ({ value, label: labels[value] }));

/**
 * For each type of channel: an example URL, the label of the secret field (null if the type has no secret), and the
 * hint for that field.
 */
const FIELDS_BY_KIND = {
  webhook: {
    example: 'https://hooks.example.net/quorate',
    secret: 'Signing secret',
    secretHint: 'Leave empty to generate a secret.',
  },
  slack: { example: 'https://chat.example.net/hooks/…', secret: null, secretHint: '' },
  ntfy: {
    example: 'https://ntfy.example.net/topic',
    secret: 'Access token',
    secretHint: 'Required only if the topic is protected.',
  },
  mail: {
    example: 'smtp://user@mail.example.net:587',
    secret: 'Password',
    secretHint: 'Required only if the URL contains a username.',
  },
} as const satisfies Record<ChannelKind, object>;

const toDraft = (channel: Channel | null) => ({
  name: channel?.name ?? '',
  kind: channel?.kind ?? 'webhook',
  url: '',
  secret: '',
  from: channel?.from ?? '',
  to: channel?.to.join(', ') ?? '',
  severity: channel?.severity ?? 'warning',
  hasQuietHours: Boolean(channel?.quiet),
  quiet: channel?.quiet ?? { from: '22:00', to: '07:00', timeZone: Intl.DateTimeFormat().resolvedOptions().timeZone },
});
type Draft = ReturnType<typeof toDraft>;

const toChannelInput = ({ name, kind, url, secret, from, to, severity, hasQuietHours, quiet }: Draft) => ({
  name: name.trim(),
  kind,
  severity,
  quiet: hasQuietHours ? quiet : null,
  url: toOptional(url),
  secret: secret === '' || FIELDS_BY_KIND[kind].secret === null ? undefined : secret,
  from: kind === 'mail' ? from.trim() : undefined,
  to: kind === 'mail' ? toList(to) : [],
});

/**
 * Creates an alert channel, or edits the channel `existing`. If the server generates a signing secret, the dialog shows
 * the secret once. `channels` is the live list.
 */
export const ChannelDialog = ({
  existing,
  channels,
  onClose,
}: DialogProps & { readonly existing: Channel | null; readonly channels: readonly Channel[] }) => {
  const api = useApi();
  const getSavedOrigin = (kind: ChannelKind): string | null => (existing?.kind === kind ? existing.origin : null);
  const {
    form,
    control,
    values: draft,
    toEdit,
  } = useApiForm({
    schema: PutChannelInputSchema,
    defaultValues: toDraft(existing),
    toInput: toChannelInput,
    fields: { quiet: 'quiet.to', 'quiet.from': 'quiet.from', 'quiet.timeZone': 'quiet.timeZone' },
    check: ({ kind, url, to }) => ({
      url: url.trim() === '' && getSavedOrigin(kind) === null ? 'Enter a URL.' : null,
      to: kind === 'mail' && toList(to).length === 0 ? 'Enter at least one email address.' : null,
    }),
  });
  const put = useApiMutation({
    run: api.alerts.putChannel.mutate,
    onSuccess: ({ secret }) => secret === null && onClose(),
    onSettled: useInvalidateAlerts(),
  });
  const toRequest = (input: ReturnType<typeof toChannelInput>) => {
    if (existing === null) return { ...input, ifNoneMatch: '*' as const };
    const current = channels.find(({ name }) => name === existing.name);
    const { base, fields } = rebaseEdit(toEdit(input), { opened: existing, current }, (channel) =>
      toChannelInput(toDraft(channel)),
    );
    return { ...fields, ifMatch: base.etag };
  };
  if (put.data?.secret)
    return (
      <Dialog
        open
        holds="secret"
        onClose={onClose}
        title={`Channel ${put.data.channel.name} saved`}
        footer={<Button onClick={onClose}>Done</Button>}
      >
        <p>Quorate signs the webhook requests with this secret. Copy it now, because it cannot be displayed again.</p>
        <CopyBlock label="Secret" text={put.data.secret} />
      </Dialog>
    );
  return (
    <FormDialog
      form={form}
      title={existing === null ? 'Create alert channel' : `Edit ${existing.name}`}
      description="The URL and the secret are stored encrypted and cannot be displayed again."
      verb="Save"
      rule="admin"
      mutation={put}
      errorTitle="Failed to save the channel"
      onSubmit={(input) => put.mutate(toRequest(input))}
      onClose={onClose}
    >
      {existing === null && <NameField control={control} name="name" hint="Use lowercase, for example on-call." />}
      <TargetFields savedOrigin={getSavedOrigin(draft.kind)} />
      <FilterFields />
    </FormDialog>
  );
};

/**
 * The fields for the channel's type and destination. `savedOrigin` is the origin of the stored URL, which is kept if
 * the field is left empty. If it is null, a URL is required.
 */
const TargetFields = ({ savedOrigin }: { readonly savedOrigin: string | null }) => {
  const { control, watch } = useFormContext<Draft>();
  const kind = watch('kind');
  const fields = FIELDS_BY_KIND[kind];
  return (
    <>
      <FormSelect control={control} name="kind" label="Type" options={toOptions(CHANNEL_KIND_LABELS)} />
      <FormText
        control={control}
        name="url"
        label="URL"
        mono
        required={savedOrigin === null}
        placeholder={fields.example}
        {...(savedOrigin === null ? {} : { hint: `Leave empty to keep the current URL (${savedOrigin}).` })}
        autoComplete="off"
      />
      {fields.secret !== null && (
        <FormText
          control={control}
          name="secret"
          label={fields.secret}
          type="password"
          hint={
            savedOrigin === null
              ? fields.secretHint
              : 'Leave empty to keep the current value. If you change the host in the URL, enter the value again.'
          }
          autoComplete="off"
        />
      )}
      {kind === 'mail' && (
        <>
          <FormText control={control} name="from" label="Sender" required autoComplete="off" />
          <FormText
            control={control}
            name="to"
            label="Recipients"
            required
            hint="Separate multiple email addresses with commas."
            autoComplete="off"
          />
        </>
      )}
    </>
  );
};

const FilterFields = () => {
  const { control, watch } = useFormContext<Draft>();
  return (
    <>
      <FormSelect control={control} name="severity" label="Severity" options={toOptions(SEVERITY_LABELS)} />
      <FormCheckbox control={control} name="hasQuietHours">
        <span className="font-medium">Quiet hours</span>
        <span className="block text-soft">
          During quiet hours, only critical alerts are sent. Other alerts are sent afterward if they are still firing.
        </span>
      </FormCheckbox>
      {watch('hasQuietHours') && (
        <div className="grid grid-cols-2 gap-3 sm:grid-cols-3">
          <FormText control={control} name="quiet.from" label="From" type="time" required />
          <FormText control={control} name="quiet.to" label="To" type="time" required />
          <FormText control={control} name="quiet.timeZone" label="Time zone" required />
        </div>
      )}
    </>
  );
};

export const DeleteChannelDialog = ({ name, onClose }: DialogProps & { readonly name: string }) => {
  return (
    <ConfirmDialog
      title={`Delete ${name}?`}
      name={name}
      verb="Delete channel"
      icon={Trash2}
      rule="admin"
      request={(api) => api.alerts.deleteChannel.mutate}
      input={{ name }}
      refresh={(trpc) => [trpc.alerts.pathFilter()]}
      errorTitle="Failed to delete the channel"
      onClose={onClose}
    >
      <p>
        The channel will receive no further notifications, even when a firing alert is resolved. Its URL and secret are
        deleted.
      </p>
    </ConfirmDialog>
  );
};

const MUTE_DURATIONS = { '1h': '1 hour', '1d': '1 day', '7d': '7 days', '30d': '30 days' } as const;

/** Mutes an alert for a duration that the user selects. */
export const MuteDialog = ({
  incident: { code, subject, title },
  onClose,
}: DialogProps & { readonly incident: Incident }) => {
  const api = useApi();
  const { form, control } = useApiForm({
    schema: MuteInputSchema,
    defaultValues: { span: '1d', reason: '' },
    toInput: ({ span, reason }) => ({
      code: code as HealthCheckCode,
      for: span,
      subject: subject ?? undefined,
      reason: toOptional(reason),
    }),
  });
  const mutation = useApiMutation({
    run: api.alerts.mute.mutate,
    onSuccess: onClose,
    onSettled: useInvalidateAlerts(),
  });
  return (
    <FormDialog
      form={form}
      title="Mute this incident?"
      alert
      verb="Mute"
      icon={BellOff}
      rule="operator"
      mutation={mutation}
      errorTitle="Failed to mute the incident"
      onSubmit={(input) => mutation.mutate({ ...input, ifNoneMatch: '*' })}
      onClose={onClose}
    >
      <p>
        <span className="font-medium">{title}</span> No alerts are sent for this cause while it is muted. The dashboard
        still shows the incident.
      </p>
      <FormSelect control={control} name="span" label="Duration" options={toOptions(MUTE_DURATIONS)} />
      <FormText control={control} name="reason" label="Reason" maxLength={80} />
    </FormDialog>
  );
};
