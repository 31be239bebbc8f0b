// Components that the lists and dialogs of networks, security groups and load balancers share.

import { getGrantedRole } from '@quorate/core/access/project-access';
import type { LoadBalancer } from '@quorate/core/api/load-balancers';
import { RESOURCE_KINDS } from '@quorate/core/api/resource-kinds';
import type { SecurityGroup } from '@quorate/core/api/security-groups';
import type { Metadata } from '@quorate/core/resources/metadata';
import { Plus } from 'lucide-react';
import { useState } from 'react';
import { useFormContext } from 'react-hook-form';
import { LINK_CLASSES } from '../../components/compute-components';
import { FormTextArea } from '../../components/form/fields';
import { toLabelText } from '../../components/form/label-draft';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { useYamlView } from '../../components/yaml-view';
import { pageLink } from '../../lib/page-link';
import { useProject, useRoles } from '../../lib/project-context';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { containsText } from './plan-drawing';

type Kind = 'networks' | 'securityGroups' | 'loadBalancers';

/** The open dialog of a list. `item` is the row as it was when the dialog opened. */
export type OpenDialog<Item> =
  { readonly action: 'create' } | { readonly action: 'edit' | 'delete'; readonly item: Item };

/** Returns whether the name, the description, a label or one of `texts` contains the search text. */
export const matchesResource = (
  search: string,
  { fullName, labels, description }: Metadata,
  texts: readonly string[],
): boolean => containsText(search, [fullName, description, toLabelText(labels), ...texts]);

/** Links to the list of the VMs that a label selector matches. */
export const SelectorLink = ({ selector }: { readonly selector: string }) => (
  <PageLink href={pageLink('/vms', { selector })} className={LINK_CLASSES}>
    {selector.trim() || 'All VMs'}
  </PageLink>
);

/** The fields `description` and `labels` of the enclosing form. */
export const MetadataFields = () => {
  const { control } = useFormContext<{ labels: string; description: string }>();
  return (
    <>
      <FormTextArea control={control} name="description" label="Description" rows={2} />
      <FormTextArea control={control} name="labels" label="Labels" rows={2} hint="Enter one key=value pair per line." />
    </>
  );
};

/** Returns the role that is required to create or delete an overlay network. The cluster role operator is not enough. */
export const useNetworkRule = (project: string | null): 'admin' | 'developer' => {
  const { role, projectRoles = {} } = useRoles();
  const granted = project === null ? Object.values(projectRoles) : [getGrantedRole(projectRoles, project)];
  return role === 'member' || granted.includes('developer') ? 'developer' : 'admin';
};

/** The button above a list that opens its create dialog. */
export const CreateButton = ({ kind, onClick }: { readonly kind: Kind; readonly onClick: () => void }) => {
  const networkRule = useNetworkRule(useProject());
  return (
    <Button
      size="small"
      variant="primary"
      icon={Plus}
      disabledReason={usePageContext().disabledReasonFor(kind === 'networks' ? networkRule : 'developer')}
      onClick={onClick}
    >
      Create {RESOURCE_KINDS[kind].noun}
    </Button>
  );
};

type EditMenuProps<Item> = {
  readonly item: Item;
  readonly onOpen: (dialog: OpenDialog<Item>) => void;
};

/** The actions cell of a security group or a load balancer. */
export const EditMenu = <Item extends SecurityGroup | LoadBalancer>({ item, onOpen }: EditMenuProps<Item>) => {
  const disabledReason = usePageContext().disabledReasonFor('developer', item.metadata.project);
  const yaml = useYamlView(item.kind);
  return (
    <>
      <ActionMenu
        name={item.metadata.fullName}
        actions={[
          { label: 'Edit…', disabledReason, onSelect: () => onOpen({ action: 'edit', item }) },
          yaml.getAction(item.metadata.fullName),
          { label: 'Delete…', disabledReason, isDanger: true, onSelect: () => onOpen({ action: 'delete', item }) },
        ]}
      />
      {yaml.dialog}
    </>
  );
};

/** Limits a long list to `step` items. `moreButton` shows further items, and is false if all items are visible. */
export const useShowMore = <Item,>(items: readonly Item[], step: number, noun: string) => {
  const [limit, setLimit] = useState(step);
  const moreButton = items.length > limit && (
    <div className="flex flex-wrap items-center justify-center gap-x-2 p-2 text-xs text-soft">
      {limit} of {items.length}
      <Button size="small" onClick={() => setLimit(limit * 4)}>
        Show more {noun}
      </Button>
    </div>
  );
  return { visible: items.slice(0, limit), moreButton };
};
