'use client';

import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { SettingsOutput } from '@quorate/core/api/settings';
import { ExternalLink } from 'lucide-react';
import { memberLabel, sortMembers } from '../../components/member-label';
import { RelativeTime } from '../../components/time-text';
import { CopyButton } from '../../ui/copy-button';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';

type ReplicaPanelProps = { readonly config: SettingsOutput; readonly status: ClusterStatus };

/** Shows the versions, timers and paths of the serving replica, with links to the settings of the other replicas. */
export const ReplicaPanel = ({ config, status }: ReplicaPanelProps) => {
  const others = sortMembers(status.members).filter((member) => member.name !== config.replica);
  return (
    <Panel title={`Replica ${config.replica}`} note="serving this dashboard">
      <dl className="grid grid-cols-2 gap-x-6 gap-y-4">
        <Fact name="Quorate">{config.versions.quorate}</Fact>
        <Fact name="etcd">{config.versions.etcd}</Fact>
        <Fact name="Node.js">{config.versions.node}</Fact>
        <Fact name="Started">
          <RelativeTime at={config.startedAt} />
        </Fact>
        <Fact name="Heartbeat interval">{config.timers.heartbeatMs} ms</Fact>
        <Fact name="Election timeout">{config.timers.electionMs} ms</Fact>
        <Fact name="Configuration file" wide>
          {config.configFile === null ? (
            <span className="text-soft">None. All settings use their default values.</span>
          ) : (
            <Path text={config.configFile} description="path of the configuration file" />
          )}
        </Fact>
        <Fact name="Data directory" wide>
          <Path text={config.dataDir} description="path of the data directory" />
        </Fact>
        <Fact name="Settings of other replicas" wide>
          {others.length === 0 ? (
            <span className="text-soft">The cluster has no other replicas.</span>
          ) : (
            <ul aria-label="Settings of other replicas" className="flex flex-wrap gap-x-4 gap-y-1">
              {others.map((member) => (
                <li key={member.id}>
                  {member.publicUrl === null ? (
                    <span className="text-faint">{memberLabel(member)}: address unknown</span>
                  ) : (
                    <a
                      href={`${member.publicUrl}/settings`}
                      className="inline-flex items-center gap-1 font-medium text-accent underline-offset-4 hover:underline"
                    >
                      {memberLabel(member)}
                      <ExternalLink aria-hidden className="size-3.5" />
                    </a>
                  )}
                </li>
              ))}
            </ul>
          )}
        </Fact>
      </dl>
    </Panel>
  );
};

const Path = ({ text, description }: { readonly text: string; readonly description: string }) => (
  <span className="inline-flex items-center gap-1">
    <span className="font-mono text-xs wrap-anywhere">{text}</span>
    <CopyButton text={text} description={description} />
  </span>
);
