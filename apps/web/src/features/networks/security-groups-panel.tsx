import type { SecurityGroup } from '@quorate/core/api/security-groups';
import { getEnforcementWarning } from '@quorate/core/networks/enforcement';
import { type Direction, formatSecurityRule, type SecurityRule } from '@quorate/core/networks/security-rules';
import { hasPickedVms } from '@quorate/core/resources/membership';
import { Shield } from 'lucide-react';
import { CellLine, CellWarning, MetadataMark } from '../../components/cell-parts';
import { LINK_CLASSES } from '../../components/compute-components';
import { DeleteResourceDialog } from '../../components/delete-resource-dialog';
import { Help } from '../../components/help';
import { ListSearch, NothingFound, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import { PageLink } from '../../components/page-link';
import { CreateInProject } from '../../components/project-components';
import { useSecurityGroups } from '../../lib/compute-queries';
import { formatPlural } from '../../lib/format';
import { pageLink } from '../../lib/page-link';
import { ProjectScope } from '../../lib/project-context';
import { useOpenDialog } from '../../lib/use-query-params';
import { type Column, DataTable } from '../../ui/data-table';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { CreateButton, EditMenu, matchesResource, type OpenDialog } from './network-components';
import { SecurityGroupDialog } from './security-group-dialog';

const MAX_WARNINGS = 5;
const HELP =
  'A VM without a group accepts all traffic from its network. The rules of all groups of a VM are combined, and replies are always allowed.';

const describeRules = (rules: readonly SecurityRule[] | null, direction: Direction): string => {
  if (rules === null) return 'Not restricted';
  const describe = (rule: SecurityRule): string =>
    formatSecurityRule(rule, direction) + (rule.description ? ` (${rule.description})` : '');
  return rules.map(describe).join('; ') || 'Nothing allowed';
};

const COLUMNS: readonly Column<SecurityGroup>[] = [
  {
    header: 'Name',
    cell: ({ metadata, status }) => (
      <CellLine>
        {metadata.fullName}
        <MetadataMark metadata={metadata} />
        <CellWarning text={getEnforcementWarning(status)} />
      </CellLine>
    ),
    sortValue: (group) => group.metadata.fullName,
  },
  {
    header: 'VMs',
    cell: (group) => <MatchedVms group={group} />,
    sortValue: (group) => group.status.vms.length,
    isDescendingFirst: true,
  },
  { header: 'Inbound', truncate: 'wide', cell: ({ spec }) => describeRules(spec.inbound, 'inbound') },
  { header: 'Outbound', truncate: 'normal', cell: ({ spec }) => describeRules(spec.outbound, 'outbound') },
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
  const empty = <Empty icon={Shield} title="No security groups" />;
  return (
    <Panel
      title="Security groups"
      note={<Help topic="security groups" text={HELP} to="guides/security-groups" />}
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
        <DeleteResourceDialog kind="securityGroups" name={dialog.item.metadata.fullName} onClose={onClose}>
          The group applies to {formatPlural(dialog.item.status.vms.length, 'VM')}. A VM that has other groups can lose
          the connections that only this group allows.
        </DeleteResourceDialog>
      )}
    </Panel>
  );
};

const MatchedVms = ({ group }: { readonly group: SecurityGroup }) => {
  const { spec, status } = group;
  const warnings = status.vms.flatMap(({ name, warning }) => (warning === null ? [] : `${name}: ${warning}`));
  const more = warnings.length > MAX_WARNINGS ? ` (and ${warnings.length - MAX_WARNINGS} more VMs)` : '';
  return (
    <CellLine>
      <PageLink href={pageLink('/vms', { selector: spec.selector })} className={`max-w-36 truncate ${LINK_CLASSES}`}>
        {status.vms.length} ({hasPickedVms('security-group', group) ? 'selected' : spec.selector.trim() || 'all'})
      </PageLink>
      <CellWarning text={warnings.slice(0, MAX_WARNINGS).join('; ') + more} />
    </CellLine>
  );
};
