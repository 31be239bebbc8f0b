// The dialogs that set up, renew and delete the ACME certificate.

import {
  ACME_CERTIFICATE_NAME,
  type AcmeSettings,
  AcmeSettingsSchema,
  type AcmeStatus,
  DEFAULT_ACME_DIRECTORY,
  type DnsProvider,
  TSIG_ALGORITHMS,
} from '@quorate/core/api/acme';
import { useQueryClient } from '@tanstack/react-query';
import { RefreshCw, Trash2 } from 'lucide-react';
import { useState } from 'react';
import { useFormContext } from 'react-hook-form';
import type * as z from 'zod';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { AdvancedOptions } from '../../components/form/advanced-options';
import { FieldError, FormCheckbox, FormSelect, FormText, FormTextArea } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { toList, toNumber, toOptional } from '../../components/form/form-rules';
import { useApiForm } from '../../components/form/use-api-form';
import { useApi, useTRPC } from '../../lib/api-context';
import { rebaseEdit } from '../../lib/edit';
import { useApiMutation } from '../../lib/use-api-mutation';

type DialogProps = { readonly onClose: () => void };
type Input = z.input<typeof AcmeSettingsSchema>;

const CHALLENGES = [
  { value: 'http', label: 'HTTP-01 on port 80' },
  { value: 'cloudflare', label: 'DNS-01 with Cloudflare' },
  { value: 'rfc2136', label: 'DNS-01 with dynamic updates (RFC 2136)' },
  { value: 'route53', label: 'DNS-01 with Amazon Route 53' },
] as const;
const SECRET_LABELS = { cloudflare: 'API token', rfc2136: 'TSIG key', route53: 'Secret access key' } as const;
const KEEP_HINT = 'Leave empty to keep the stored value.';

const toDraft = (settings: AcmeSettings | null) => {
  const dns = settings?.dns;
  const rfc2136 = dns?.provider === 'rfc2136' ? dns : null;
  return {
    domains: settings?.domains.join(', ') ?? '',
    email: settings?.email ?? '',
    acceptTerms: settings !== null,
    directoryUrl: settings?.directoryUrl ?? DEFAULT_ACME_DIRECTORY,
    directoryCa: settings?.directoryCa ?? '',
    eab: { keyId: settings?.eab?.keyId ?? '', secret: '' },
    challenge: (dns?.provider ?? 'http') as DnsProvider | 'http',
    dns: {
      secret: '',
      propagationSeconds: String(dns && 'propagationSeconds' in dns ? dns.propagationSeconds : 60),
      server: rfc2136?.server ?? '',
      port: String(rfc2136?.port ?? 53),
      keyName: rfc2136?.keyName ?? '',
      algorithm: rfc2136?.algorithm ?? 'HMAC-SHA256',
      accessKeyId: dns?.provider === 'route53' ? dns.accessKeyId : '',
    },
  };
};
type Draft = ReturnType<typeof toDraft>;

const toDnsInput = ({ challenge: provider, dns }: Draft): Input['dns'] => {
  if (provider === 'http') return undefined;
  const secret = toOptional(dns.secret);
  if (provider === 'route53') return { provider, secret, accessKeyId: dns.accessKeyId.trim() };
  const common = { secret, propagationSeconds: toNumber(dns.propagationSeconds) };
  if (provider === 'cloudflare') return { provider, ...common };
  const key = { keyName: dns.keyName.trim(), algorithm: dns.algorithm };
  return { provider, ...common, ...key, server: dns.server.trim(), port: toNumber(dns.port) };
};

const toInput = (draft: Draft): Input => {
  const eab = { keyId: draft.eab.keyId.trim(), secret: toOptional(draft.eab.secret) };
  return {
    domains: toList(draft.domains.toLowerCase()),
    email: toOptional(draft.email),
    acceptTerms: draft.acceptTerms as true,
    directoryUrl: draft.directoryUrl.trim(),
    directoryCa: draft.directoryCa.trim() === '' ? undefined : draft.directoryCa,
    eab: eab.keyId === '' && eab.secret === undefined ? undefined : eab,
    dns: toDnsInput(draft),
  };
};

/** Sets up ACME, or edits its settings. `status` is the live status. */
export const AcmeSettingsDialog = ({ status, onClose }: DialogProps & { readonly status: AcmeStatus }) => {
  const [opened] = useState(status);
  const existing = opened.settings;
  const api = useApi();
  const trpc = useTRPC();
  const queryClient = useQueryClient();
  const hasSecret = (challenge: Draft['challenge']): boolean => existing?.dns?.provider === challenge;
  const { form, control, values, toEdit } = useApiForm({
    schema: AcmeSettingsSchema,
    defaultValues: toDraft(existing),
    toInput,
    messages: { acceptTerms: 'Accept the terms of service to continue.' },
    check: ({ challenge, domains, dns }) => ({
      domains: challenge === 'http' && domains.includes('*') ? 'A wildcard requires a DNS-01 challenge.' : null,
      'dns.secret': challenge !== 'http' && !hasSecret(challenge) && dns.secret === '' ? 'Enter the secret.' : null,
    }),
  });
  const mutation = useApiMutation({
    run: api.acme.set.mutate,
    onSuccess: onClose,
    onSettled: () => {
      void queryClient.invalidateQueries(trpc.uploadedCertificate.pathFilter());
      return queryClient.invalidateQueries(trpc.acme.pathFilter());
    },
  });
  const toRequest = (input: Input) => {
    if (existing === null) return { ...input, ifNoneMatch: '*' as const };
    const { base, fields } = rebaseEdit(toEdit(input), { opened, current: status }, ({ settings }) => settings);
    return { ...(fields ?? input), ifMatch: base.etag ?? opened.etag };
  };
  return (
    <FormDialog
      form={form}
      title={existing === null ? 'Set up ACME' : 'Edit ACME settings'}
      description="Quorate orders the certificate from Let's Encrypt, unless you choose another CA in the advanced options."
      verb="Save"
      rule="admin"
      mutation={mutation}
      errorTitle="Failed to save the ACME settings"
      onSubmit={(input) => mutation.mutate(toRequest(input))}
      onClose={onClose}
    >
      <FormText
        control={control}
        name="domains"
        label="Domain names"
        mono
        required
        placeholder="quorate.example.net"
        hint="Separate names with commas. Programs such as curl that trust only the cluster CA can no longer use these names."
      />
      <FormText control={control} name="email" label="Contact email" type="email" />
      <FormSelect control={control} name="challenge" label="Challenge" options={CHALLENGES} />
      {values.challenge !== 'http' && <DnsFields provider={values.challenge} hasSecret={hasSecret(values.challenge)} />}
      <AdvancedOptions>
        <FormText control={control} name="directoryUrl" label="Directory URL" mono required />
        <FormTextArea
          control={control}
          name="directoryCa"
          label="CA certificate of the ACME server"
          rows={3}
          hint="In PEM format. It is required only if the hosts do not trust the directory URL."
        />
        <FormText control={control} name="eab.keyId" label="External account key ID" mono autoComplete="off" />
        <FormText
          control={control}
          name="eab.secret"
          label="External account HMAC key"
          type="password"
          autoComplete="off"
          {...(existing?.eab && { hint: KEEP_HINT })}
        />
      </AdvancedOptions>
      <FormCheckbox control={control} name="acceptTerms">
        I accept the CA's terms of service
      </FormCheckbox>
      <FieldError message={form.formState.errors.acceptTerms?.message} />
    </FormDialog>
  );
};

const DnsFields = ({ provider, hasSecret }: { readonly provider: DnsProvider; readonly hasSecret: boolean }) => {
  const { control } = useFormContext<Draft>();
  return (
    <>
      {provider === 'rfc2136' && (
        <div className="grid grid-cols-1 gap-3 sm:grid-cols-2">
          <FormText control={control} name="dns.server" label="Name server IP address" mono required />
          <FormText control={control} name="dns.port" label="Port" inputMode="numeric" required />
          <FormText control={control} name="dns.keyName" label="Key name" mono required />
          <FormSelect
            control={control}
            name="dns.algorithm"
            label="Algorithm"
            options={TSIG_ALGORITHMS.map((value) => ({ value, label: value }))}
          />
        </div>
      )}
      {provider === 'route53' && (
        <FormText control={control} name="dns.accessKeyId" label="Access key ID" mono required />
      )}
      <FormText
        control={control}
        name="dns.secret"
        label={SECRET_LABELS[provider]}
        type="password"
        autoComplete="off"
        required={!hasSecret}
        hint={hasSecret ? KEEP_HINT : 'It is stored encrypted and cannot be displayed again.'}
      />
      {provider !== 'route53' && (
        <FormText
          control={control}
          name="dns.propagationSeconds"
          label="Propagation time (seconds)"
          inputMode="numeric"
          required
        />
      )}
    </>
  );
};

export const RenewAcmeDialog = ({ onClose }: DialogProps) => (
  <ConfirmDialog
    title="Order a new certificate now?"
    verb="Renew"
    icon={RefreshCw}
    variant="primary"
    rule="admin"
    request={(api) => api.acme.renew.mutate}
    input={undefined}
    refresh={(trpc) => [trpc.acme.pathFilter()]}
    errorTitle="Failed to request the renewal"
    onClose={onClose}
  >
    <p>
      The current certificate stays in use until the order succeeds. Public CAs limit the number of orders per week.
    </p>
  </ConfirmDialog>
);

export const DeleteAcmeDialog = ({ onClose }: DialogProps) => (
  <ConfirmDialog
    title="Delete the ACME certificate?"
    name={ACME_CERTIFICATE_NAME}
    verb="Delete certificate"
    icon={Trash2}
    rule="admin"
    request={(api) => api.acme.delete.mutate}
    input={undefined}
    refresh={(trpc) => [trpc.acme.pathFilter(), trpc.uploadedCertificate.pathFilter(), trpc.certificates.pathFilter()]}
    errorTitle="Failed to delete the ACME certificate"
    onClose={onClose}
  >
    <p>
      The settings, the account key and the certificate are deleted. The hosts immediately use their default
      certificates again, so browsers and API clients that trust only the ACME CA can no longer connect.
    </p>
  </ConfirmDialog>
);
