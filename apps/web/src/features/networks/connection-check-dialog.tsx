import {
  type ExplainConnectionInput,
  ExplainConnectionInputSchema,
  type ExplainStep,
  PROXY_SOURCE,
} from '@quorate/core/networks/connection-explanation';
import { useQuery } from '@tanstack/react-query';
import { Route } from 'lucide-react';
import { useId } from 'react';
import { ActionDialog } from '../../components/action-dialog';
import { Code } from '../../components/compute-components';
import { ReadFailure } from '../../components/failure-notice';
import { FormSelect, FormText } from '../../components/form/fields';
import { Form } from '../../components/form/form';
import { toNumber, toOptional } from '../../components/form/form-rules';
import { useApiForm } from '../../components/form/use-api-form';
import { SecurityGroupLink } from '../../components/network-display';
import { useTRPC } from '../../lib/api-context';
import { useLoadBalancers, useNetworks } from '../../lib/compute-queries';
import { capitalizeSentence } from '../../lib/format';
import { useProjectOptions } from '../../lib/project-context';
import { LIVE } from '../../lib/query-options';
import { getFullName, toNameOption } from '../../lib/resources';
import { useQueryParams } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';

const PROTOCOLS = ['tcp', 'udp', 'icmp'].map((value) => ({ value, label: value.toUpperCase() }));
const STAGE_LABELS = {
  route: 'Route',
  outbound: 'Outbound rules of the source',
  'network-rules': 'Traffic rules of the network',
  inbound: 'Inbound rules of the destination',
} as const satisfies Record<ExplainStep['stage'], string>;
const MAX_SUGGESTIONS = 20;

const toDraft = (params: URLSearchParams) => ({
  from: params.get('from') ?? '',
  to: params.get('to') ?? '',
  protocol: ExplainConnectionInputSchema.shape.protocol.safeParse(params.get('protocol')).data ?? 'tcp',
  port: params.get('port') ?? '',
  network: params.get('network') ?? '',
});

const toInput = ({ from, to, protocol, port, network }: ReturnType<typeof toDraft>): ExplainConnectionInput => ({
  from: from.trim(),
  to: to.trim(),
  protocol,
  port: protocol === 'icmp' ? undefined : toNumber(port),
  network: toOptional(network),
});

const CLOSED = { check: null, from: null, to: null, protocol: null, port: null, network: null };

/** Opens the connection check. `?check=1` does the same. */
export const ConnectionCheckButton = () => {
  const [params, updateQuery] = useQueryParams();
  return (
    <>
      <Button icon={Route} onClick={() => updateQuery({ check: '1' })}>
        Check connection…
      </Button>
      {params.has('check') && <ConnectionCheckDialog onClose={() => updateQuery(CLOSED)} />}
    </>
  );
};

/** Shows whether the rules allow a connection, like `quorate network explain`. The URL holds the submitted values. */
const ConnectionCheckDialog = ({ onClose }: { readonly onClose: () => void }) => {
  const [params, updateQuery] = useQueryParams();
  const { form, control, values } = useApiForm({
    schema: ExplainConnectionInputSchema,
    defaultValues: toDraft(params),
    toInput,
    messages: { port: 'Enter a port from 1 to 65535.' },
  });
  const submitted = ExplainConnectionInputSchema.safeParse(toInput(toDraft(params))).data;
  const networks = useNetworks().data?.items ?? [];
  const balancers = useLoadBalancers().data?.items.map(getFullName) ?? [];
  const vms = networks.flatMap((network) => network.status.vms.map(({ name }) => name));
  const id = useId();
  return (
    <ActionDialog
      title="Connection check"
      description="Evaluates the configured rules. No packets are sent."
      verb="Check connection"
      cancelLabel="Done"
      icon={Route}
      variant="primary"
      action={{ formId: id }}
      onClose={onClose}
    >
      <Form
        form={form}
        id={id}
        className="grid items-start gap-3 sm:grid-cols-2"
        onSubmit={() => updateQuery(form.getValues())}
      >
        <FormText
          control={control}
          name="from"
          label="Source"
          list={`${id}-from`}
          hint={`A VM, an IP address, or ${PROXY_SOURCE} (load balancers, port forwards and SSH).`}
          required
          mono
        />
        <Suggestions id={`${id}-from`} names={[PROXY_SOURCE, ...vms]} typed={values.from} />
        <FormText
          control={control}
          name="to"
          label="Destination"
          list={`${id}-to`}
          hint="A VM, a load balancer or an IP address."
          required
          mono
        />
        <Suggestions id={`${id}-to`} names={[...balancers, ...vms]} typed={values.to} />
        <FormSelect control={control} name="protocol" label="Protocol" options={PROTOCOLS} />
        {values.protocol !== 'icmp' && (
          <FormText control={control} name="port" label="Port" inputMode="numeric" required />
        )}
        <FormSelect
          control={control}
          name="network"
          label="Network"
          options={[{ value: '', label: 'Automatic' }, ...networks.map(toNameOption)]}
        />
      </Form>
      {submitted && (
        <div className="flex flex-col gap-3 wrap-anywhere">
          <Explanation input={submitted} />
        </div>
      )}
    </ActionDialog>
  );
};

const Suggestions = ({
  id,
  names,
  typed,
}: {
  readonly id: string;
  readonly names: readonly string[];
  readonly typed: string;
}) => (
  <datalist id={id}>
    {[...new Set(names)]
      .filter((name) => name.includes(typed.trim()))
      .slice(0, MAX_SUGGESTIONS)
      .map((name) => (
        <option key={name} value={name} />
      ))}
  </datalist>
);

const Explanation = ({ input }: { readonly input: ExplainConnectionInput }) => {
  const { data, error } = useQuery(
    useTRPC().securityGroups.explain.queryOptions(input, {
      ...useProjectOptions(),
      ...LIVE,
      gcTime: 0,
    }),
  );
  if (error !== null) return <ReadFailure error={error} subject="The result" />;
  if (data === undefined) return <Skeleton className="h-24" />;
  const { from, to, protocol, port } = input;
  const connection = `${protocol.toUpperCase()} from ${from} to ${to}${port === undefined ? '' : ` on port ${port}`}`;
  return (
    <>
      <Notice
        role="status"
        tone={data.isAllowed ? 'ok' : 'critical'}
        title={`${connection} is ${data.isAllowed ? 'allowed' : 'denied'}`}
      />
      {data.warnings.map((warning) => (
        <Notice key={warning} tone="warning" title={capitalizeSentence(warning)} />
      ))}
      <ol aria-label="Checks" className="divide-y divide-line">
        {data.steps.map(({ stage, isAllowed, message, rule, groups }) => (
          <li key={stage + message} className="grid items-start gap-1 py-3 sm:grid-cols-[7rem_1fr]">
            <StatusLabel tone={isAllowed ? 'ok' : 'critical'}>{isAllowed ? 'allowed' : 'denied'}</StatusLabel>
            <div className="flex flex-col gap-1">
              <h3 className="font-medium">{STAGE_LABELS[stage]}</h3>
              <p className="text-soft">{capitalizeSentence(message)}</p>
              {rule !== null && (
                <p>
                  Rule: <Code>{rule}</Code>
                </p>
              )}
              {groups.length > 0 && (
                <p className="flex flex-wrap gap-x-2 gap-y-1">
                  Security groups:{' '}
                  {groups.map((name) => (
                    <SecurityGroupLink key={name} name={name} />
                  ))}
                </p>
              )}
            </div>
          </li>
        ))}
      </ol>
    </>
  );
};
