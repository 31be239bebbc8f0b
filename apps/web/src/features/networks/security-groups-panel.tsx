'use client';

import type { SecurityGroup } from '@quorate/core/api/security-groups';
import { type Direction, formatSecurityRule, type SecurityRule } from '@quorate/core/networks/security-rules';
import { Shield } from 'lucide-react';
import { VmLinks } from '../../components/compute-components';
import { ListSearch, NothingFound, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import { CreateInProject } from '../../components/project-components';
import { useSecurityGroups } from '../../lib/compute-queries';
import { formatPlural } from '../../lib/format';
import { ProjectScope } from '../../lib/project-context';
import { useOpenDialog } from '../../lib/use-query-params';
import { type Column, DataTable } from '../../ui/data-table';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { WarningText } from '../../ui/warning-text';
import { EnforcementWarning } from './enforcement-warning';
import {
  CreateButton,
  DeleteDialog,
  DescriptionAndLabels,
  EditMenu,
  matchesResource,
  type OpenDialog,
  SelectorLink,
  useShowMore,
} from './network-components';
import { SecurityGroupDialog } from './security-group-dialog';

const VISIBLE_WARNINGS = 3;

const COLUMNS: readonly Column<SecurityGroup>[] = [
  {
    header: 'Name',
    cell: (group) => (
      <>
        <span className="font-semibold">{group.metadata.fullName}</span>
        <DescriptionAndLabels metadata={group.metadata} />
      </>
    ),
    sortValue: (group) => group.metadata.fullName,
  },
  {
    header: 'Applies to',
    cell: (group) => <SelectorLink selector={group.spec.selector} />,
    sortValue: (group) => group.spec.selector,
  },
  { header: 'Inbound', cell: (group) => <RuleList rules={group.spec.inbound} direction="inbound" /> },
  { header: 'Outbound', cell: (group) => <RuleList rules={group.spec.outbound} direction="outbound" /> },
  {
    header: 'VMs',
    cell: (group) => (
      <>
        <MatchedVms vms={group.status.vms} />
        <EnforcementWarning status={group.status} />
      </>
    ),
    sortValue: (group) => group.status.vms.length,
    isDescendingFirst: true,
  },
];

/** Lists the security groups with their rules and the VMs that they apply to. */
export const SecurityGroupsPanel = () => {
  const query = useSecurityGroups();
  const search = useSearch();
  const [dialog, setDialog] = useOpenDialog<OpenDialog<SecurityGroup>>({ action: 'create' });
  const onClose = (): void => setDialog(null);
  const groups = (query.data?.items ?? []).filter(({ metadata, spec, status }) =>
    matchesResource(search, metadata, [spec.selector, ...status.vms.map(({ name }) => name)]),
  );
  const empty = (
    <Empty icon={Shield} title="No security groups">
      <p>
        A VM without a security group accepts all traffic from its own network. Create a group to allow only specific
        connections.
      </p>
    </Empty>
  );
  return (
    <Panel
      title="Security groups"
      note="The rules of all groups of a VM are combined. Replies are always allowed."
      actions={<CreateButton kind="securityGroups" onClick={() => setDialog({ action: 'create' })} />}
      flush
    >
      <ListSearch itemsName="security groups" placeholder="Name, label, selector or VM" />
      <ListState
        query={query}
        subject="The security groups"
        isEmpty={groups.length === 0}
        empty={search === '' ? empty : <NothingFound search={search} />}
      >
        <DataTable
          label="Security groups"
          rows={groups}
          getRowId={(group) => group.metadata.fullName}
          columns={COLUMNS}
          actions={(group) => <EditMenu item={group} onOpen={setDialog} />}
        />
      </ListState>
      {dialog?.action === 'create' && (
        <CreateInProject onClose={onClose}>
          <SecurityGroupDialog group={null} onClose={onClose} />
        </CreateInProject>
      )}
      {dialog?.action === 'edit' && (
        <ProjectScope value={dialog.item.metadata.project}>
          <SecurityGroupDialog group={dialog.item} onClose={onClose} />
        </ProjectScope>
      )}
      {dialog?.action === 'delete' && (
        <DeleteDialog kind="securityGroups" name={dialog.item.metadata.fullName} onClose={onClose}>
          The group applies to {formatPlural(dialog.item.status.vms.length, 'VM')}. A VM that has no other group will
          accept all traffic from its network. A VM that has other groups can lose the connections that only this group
          allows.
        </DeleteDialog>
      )}
    </Panel>
  );
};

const RuleList = ({
  rules,
  direction,
}: {
  readonly rules: readonly SecurityRule[] | null;
  readonly direction: Direction;
}) => {
  if (rules === null) return <span className="text-soft">Not restricted</span>;
  if (rules.length === 0) return 'Nothing allowed';
  const descriptions = new Map(rules.map((rule) => [formatSecurityRule(rule, direction), rule.description]));
  return (
    <ul className="text-xs leading-5 max-sm:wrap-anywhere">
      {[...descriptions].map(([text, description]) => (
        <li key={text}>
          <span className="font-mono">{text}</span> {description && <span className="text-soft">({description})</span>}
        </li>
      ))}
    </ul>
  );
};

const MatchedVms = ({ vms }: Pick<SecurityGroup['status'], 'vms'>) => {
  const { visible, moreButton } = useShowMore(
    vms.filter(({ warning }) => warning !== null),
    VISIBLE_WARNINGS,
    'warnings',
  );
  return (
    <div className="flex max-w-64 flex-col gap-1">
      <VmLinks names={vms.map(({ name }) => name)} />
      {visible.map(({ name, warning }) => (
        <WarningText key={name}>
          {name}: {warning}
        </WarningText>
      ))}
      {moreButton}
    </div>
  );
};
