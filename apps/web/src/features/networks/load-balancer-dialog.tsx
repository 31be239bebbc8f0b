import {
  type LoadBalancer,
  loadBalancerKind,
  type PlanBackendsInput,
  PlanBackendsInputSchema,
} from '@quorate/core/api/load-balancers';
import { useQuery } from '@tanstack/react-query';
import { Split } from 'lucide-react';
import { useFormContext } from 'react-hook-form';
import { AdvancedOptions } from '../../components/form/advanced-options';
import { FormCheckbox, FormSelect, FormText } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { toList, toNumber, toOptional } from '../../components/form/form-rules';
import { toLabels, toMetadataDraft, validateLabelText } from '../../components/form/label-draft';
import { NameField } from '../../components/form/name-field';
import { useApiForm } from '../../components/form/use-api-form';
import { useToFullName } from '../../components/project-components';
import { useApi, useTRPC } from '../../lib/api-context';
import { useComputeMutation, useLoadBalancers, useNetworks } from '../../lib/compute-queries';
import { useProjectOptions } from '../../lib/project-context';
import { toEditInput, toNameOption, withFullName } from '../../lib/resources';
import { MetadataFields } from './network-components';
import { formatFirstNames } from './plan-drawing';

const PORT_MESSAGE = 'Enter a port from 1 to 65535.';

/** The form values have the same paths as the request, so that each validation error appears under its field. */
const toDraft = ({ metadata, spec }: Partial<LoadBalancer>, defaultNetwork: string) => ({
  ...toMetadataDraft(metadata),
  isPublished: Boolean(spec?.published),
  spec: {
    network: spec?.network ?? defaultNetwork,
    address: spec?.address ?? '',
    selector: spec?.selector ?? '',
    port: String(spec?.port ?? 80),
    targetPort: String(spec?.targetPort ?? ''),
    healthCheck: {
      httpPath: spec?.healthCheck.httpPath ?? '',
      intervalSeconds: String(spec?.healthCheck.intervalSeconds ?? 2),
      port: String(spec?.healthCheck.port ?? ''),
      tls: spec?.healthCheck.tls ?? false,
      closeConnections: spec?.healthCheck.closeConnections ?? false,
    },
    proxyProtocol: spec?.proxyProtocol ?? false,
    published: {
      port: String(spec?.published?.port ?? ''),
      allowedSources: spec?.published?.allowedSources.join(', ') ?? '',
    },
  },
});
type Draft = ReturnType<typeof toDraft>;

const toInput = ({ name, labels, description, isPublished, spec }: Draft) => ({
  metadata: { name, labels: toLabels(labels), description },
  spec: {
    network: spec.network,
    address: toOptional(spec.address),
    selector: spec.selector.trim(),
    port: toNumber(spec.port),
    targetPort: spec.targetPort.trim() === '' ? undefined : toNumber(spec.targetPort),
    healthCheck: {
      httpPath: toOptional(spec.healthCheck.httpPath),
      intervalSeconds: toNumber(spec.healthCheck.intervalSeconds),
      port: spec.healthCheck.port.trim() === '' ? undefined : toNumber(spec.healthCheck.port),
      tls: spec.healthCheck.tls || undefined,
      closeConnections: spec.healthCheck.closeConnections || undefined,
    },
    proxyProtocol: spec.proxyProtocol || undefined,
    published: isPublished
      ? { port: toNumber(spec.published.port), allowedSources: toList(spec.published.allowedSources) }
      : null,
  },
});

type LoadBalancerDialogProps = { readonly balancer: LoadBalancer | null; readonly onClose: () => void };

/** Creates a load balancer if `balancer` is null, and otherwise edits it. */
export const LoadBalancerDialog = ({ balancer, onClose }: LoadBalancerDialogProps) => {
  const api = useApi();
  const qualify = useToFullName();
  const { form, control, values, toEdit } = useApiForm({
    schema: loadBalancerKind.createSchema,
    defaultValues: toDraft(balancer ?? {}, qualify('default')),
    toInput,
    check: ({ labels }) => ({ labels: validateLabelText(labels) }),
    messages: {
      'spec.port': PORT_MESSAGE,
      'spec.targetPort': PORT_MESSAGE,
      'spec.published.port': PORT_MESSAGE,
      'spec.healthCheck.port': PORT_MESSAGE,
    },
  });
  const networkOptions = (useNetworks().data?.items ?? [])
    .filter(({ spec }) => spec.type === 'overlay')
    .map(toNameOption);
  const latest = useLoadBalancers().data?.items;
  const save = useComputeMutation({
    run: (input: ReturnType<typeof toInput>, idempotency) =>
      balancer
        ? api.loadBalancers.update.mutate(toEditInput({ opened: balancer, latest }, toEdit(input)), idempotency)
        : api.loadBalancers.create.mutate(withFullName(input, qualify), idempotency),
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={balancer ? `Edit load balancer ${balancer.metadata.fullName}` : 'Create load balancer'}
      description="Distributes TCP connections among the healthy VMs in its network that match the selector."
      verb={balancer ? 'Save' : 'Create'}
      icon={Split}
      mutation={save}
      errorTitle="Failed to save the load balancer"
      onSubmit={(input) => save.mutate(input)}
      onClose={onClose}
    >
      {balancer === null && (
        <>
          <NameField control={control} name="name" />
          <FormSelect control={control} name="spec.network" label="Network" options={networkOptions} />
        </>
      )}
      <FormText control={control} name="spec.selector" label="Backend selector" placeholder="app=web" required mono />
      <BackendsPreview network={values.spec.network} selector={values.spec.selector.trim()} />
      <PortFields />
      <AdvancedOptions>
        <HealthCheckFields />
        <FormCheckbox control={control} name="spec.proxyProtocol">
          Send the client's address in a PROXY protocol header, which the backends must expect
        </FormCheckbox>
        <FormText control={control} name="spec.address" label="IP address" placeholder="Automatic" mono />
        <MetadataFields />
      </AdvancedOptions>
    </FormDialog>
  );
};

/** Shows, while the user types, which VMs would be the backends, and why other matching VMs would not. */
const BackendsPreview = (input: PlanBackendsInput) => {
  const enabled = PlanBackendsInputSchema.safeParse(input).success;
  const { data } = useQuery(
    useTRPC().loadBalancers.planBackends.queryOptions(input, { ...useProjectOptions(), enabled, gcTime: 0 }),
  );
  const skipped = data?.skipped.map(({ vm, reason }) => `${vm} (${reason})`) ?? [];
  return (
    <p role="status" className="min-h-4 text-xs text-soft wrap-anywhere">
      {data && `Backends: ${formatFirstNames(data.backends) || 'none yet'}.`}
      {skipped.length > 0 && ` Left out: ${formatFirstNames(skipped)}.`}
    </p>
  );
};

const PortFields = () => {
  const { control, watch } = useFormContext<Draft>();
  return (
    <>
      <div className="grid grid-cols-2 items-start gap-3">
        <FormText control={control} name="spec.port" label="Port" inputMode="numeric" required />
        <FormText
          control={control}
          name="spec.targetPort"
          label="Backend port"
          inputMode="numeric"
          placeholder={watch('spec.port')}
        />
      </div>
      <FormCheckbox control={control} name="isPublished">
        Publish a port on every host and on the virtual IP
      </FormCheckbox>
      {watch('isPublished') && (
        <div className="grid items-start gap-3 sm:grid-cols-2">
          <FormText control={control} name="spec.published.port" label="Published port" inputMode="numeric" required />
          <FormText
            control={control}
            name="spec.published.allowedSources"
            label="Allowed sources"
            hint="Enter CIDR blocks, such as 192.0.2.0/24. Leave empty to allow all clients."
            mono
          />
        </div>
      )}
    </>
  );
};

const HealthCheckFields = () => {
  const { control } = useFormContext<Draft>();
  return (
    <>
      <FormText
        control={control}
        name="spec.healthCheck.httpPath"
        label="HTTP health check path"
        placeholder="/healthz"
        hint="Leave empty to check only that the backend accepts TCP connections."
        mono
      />
      <FormText
        control={control}
        name="spec.healthCheck.intervalSeconds"
        label="Health check interval (seconds)"
        inputMode="numeric"
        required
      />
      <FormText
        control={control}
        name="spec.healthCheck.port"
        label="Health check port"
        inputMode="numeric"
        placeholder="Same as the backend port"
      />
      <FormCheckbox control={control} name="spec.healthCheck.tls">
        Use TLS for the health check
      </FormCheckbox>
      <FormCheckbox control={control} name="spec.healthCheck.closeConnections">
        Close the connections of a backend that fails the health check
      </FormCheckbox>
    </>
  );
};
