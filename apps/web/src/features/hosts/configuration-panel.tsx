import type { Node } from '@quorate/core/api/nodes';
import type { Member } from '@quorate/core/cluster/member';
import { useQuery } from '@tanstack/react-query';
import { ShieldCheck, ShieldOff } from 'lucide-react';
import { useState } from 'react';
import { LINK_CLASSES } from '../../components/compute-components';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { ReadFailure } from '../../components/failure-notice';
import { hostPagePath } from '../../components/host-link';
import { useLabelsEditor } from '../../components/labels-editor';
import { usePageContext } from '../../components/page-context';
import { RelativeTime } from '../../components/time-text';
import { useYamlView } from '../../components/yaml-view';
import { useTRPC } from '../../lib/api-context';
import { LIVE } from '../../lib/query-options';
import type { MenuAction } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import type { Host } from './join-hosts';
import { SettingsList } from './settings-list';

/** The tab of a host with its labels, its access to backups, and its configuration file. */
export const ConfigurationPanel = ({ host: { member, node } }: { readonly host: Host }) => (
  <>
    {node && <VmSettings node={node} />}
    {member && (member.isSelf ? <OwnConfiguration /> : <ConfigurationLink member={member} />)}
  </>
);

const VmSettings = ({ node }: { readonly node: Node }) => {
  const { metadata, status } = node;
  const { disabledReasonFor } = usePageContext();
  const [isChangingTrust, setIsChangingTrust] = useState(false);
  const yaml = useYamlView('Node');
  const labels = useLabelsEditor('nodes', () => disabledReasonFor('operator'));
  const trust = {
    label: status.isTrusted ? 'Revoke backup access…' : 'Allow backup access…',
    disabledReason: disabledReasonFor('admin'),
    onSelect: () => setIsChangingTrust(true),
  };
  const actions: MenuAction[] = [
    labels.getAction(metadata),
    ...(status.isReplica ? [] : [trust]),
    yaml.getAction(metadata.name),
  ];
  const buttons = actions.map(({ label, disabledReason = null, onSelect }) => (
    <Button key={label} size="small" disabledReason={disabledReason} onClick={onSelect}>
      {label}
    </Button>
  ));
  const labelTexts = Object.entries(metadata.labels).map(([key, value]) => `${key}=${value}`);
  return (
    <Panel title="Settings" actions={buttons}>
      <dl className="grid grid-cols-2 gap-4 wrap-anywhere">
        <Fact name="Labels">{labelTexts.join(', ') || 'None'}</Fact>
        <Fact name="Backup access">{status.isReplica || status.isTrusted ? 'Allowed' : 'Not allowed'}</Fact>
      </dl>
      {isChangingTrust && <TrustDialog node={node} onClose={() => setIsChangingTrust(false)} />}
      {yaml.dialog}
      {labels.dialog}
    </Panel>
  );
};

const TrustDialog = ({ node, onClose }: { readonly node: Node; readonly onClose: () => void }) => {
  const { name } = node.metadata;
  const trusted = !node.status.isTrusted;
  return (
    <ConfirmDialog
      title={trusted ? `Allow ${name} to access backups?` : `Revoke the backup access of ${name}?`}
      verb={trusted ? 'Allow access' : 'Revoke access'}
      icon={trusted ? ShieldCheck : ShieldOff}
      variant={trusted ? 'danger' : 'primary'}
      rule="admin"
      request={(api) => api.nodes.setTrust.mutate}
      input={{ name, trusted }}
      refresh="compute"
      errorTitle="Failed to update the host"
      onClose={onClose}
    >
      <p>
        {trusted
          ? "The host can store VM backups, and will prune, check and serve backup repositories instead of the control plane. It gets the object store's key and the repository passwords, so root on the host can read or delete all backups."
          : "New VM backups to the host's storage pools will fail, including its shared pools. Root on the host can still delete the backups that are already there, until you copy them to another destination or revoke the host's access on the file server. The host gets no further keys, but may have kept the earlier ones. If it may be compromised, replace the object store's access key and change the repository passwords."}
      </p>
    </ConfirmDialog>
  );
};

/** A replica reports only its own configuration. */
const ConfigurationLink = ({ member: { name, publicUrl } }: { readonly member: Member }) => (
  <Panel title={`Configuration of ${name}`}>
    {publicUrl === null ? (
      <p className="text-soft">The address of this host is unknown.</p>
    ) : (
      <a href={`${publicUrl}${hostPagePath(name, 'configuration')}`} className={`w-fit ${LINK_CLASSES}`}>
        Open it in the dashboard of {name}
      </a>
    )}
  </Panel>
);

const OwnConfiguration = () => {
  const { data: config, error } = useQuery(useTRPC().settings.show.queryOptions(undefined, LIVE));
  if (!config) return error ? <ReadFailure error={error} subject="The configuration" /> : <Skeleton className="h-96" />;
  return (
    <>
      <Panel title="Service">
        <dl className="grid grid-cols-2 gap-x-4 gap-y-3 wrap-anywhere md:grid-cols-4">
          <Fact name="Quorate">{config.versions.quorate}</Fact>
          <Fact name="etcd">{config.versions.etcd}</Fact>
          <Fact name="Node.js">{config.versions.node}</Fact>
          <Fact name="Started">
            <RelativeTime at={config.startedAt} />
          </Fact>
          <Fact name="Heartbeat interval">{config.timers.heartbeatMs} ms</Fact>
          <Fact name="Election timeout">{config.timers.electionMs} ms</Fact>
          <Fact name="Configuration file">{config.configFile ?? 'None'}</Fact>
          <Fact name="Data directory">{config.dataDir}</Fact>
        </dl>
      </Panel>
      <SettingsList config={config} />
    </>
  );
};
