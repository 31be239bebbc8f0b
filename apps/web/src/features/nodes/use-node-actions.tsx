'use client';

import type { Node } from '@quorate/core/api/nodes';
import { useState } from 'react';
import { ComputeFailure } from '../../components/compute-components';
import { useLabelsEditor } from '../../components/labels-editor';
import { usePageContext } from '../../components/page-context';
import { useYamlView } from '../../components/yaml-view';
import { useApi } from '../../lib/api-context';
import { useComputeMutation } from '../../lib/compute-queries';
import { ProjectScope } from '../../lib/project-context';
import type { MenuAction } from '../../ui/action-menu';
import { DrainNodeDialog } from './drain-node-dialog';
import { isCordoned } from './host-facts';
import { DeleteNodeDialog, TrustNodeDialog } from './node-dialogs';

const DIALOGS = { drain: DrainNodeDialog, trust: TrustNodeDialog, remove: DeleteNodeDialog } as const;

/** Returns a function that lists the menu actions of a node. Render `failure` and `dialog` once on the page. */
export const useNodeActions = () => {
  const api = useApi();
  const { disabledReasonFor } = usePageContext();
  const [open, setOpen] = useState<{ readonly action: keyof typeof DIALOGS; readonly node: Node } | null>(null);
  const yaml = useYamlView('Node');
  const labels = useLabelsEditor('nodes', () => disabledReasonFor('operator'));
  const cordon = useComputeMutation({
    run: (name: string, idempotency) => api.nodes.cordon.mutate({ name }, idempotency),
  });
  const uncordon = useComputeMutation({
    run: (name: string, idempotency) => api.nodes.uncordon.mutate({ name }, idempotency),
  });
  const getActions = (node: Node): MenuAction[] => {
    const { metadata, status } = node;
    const actions: MenuAction[] = [
      {
        label: isCordoned(node) ? 'Uncordon' : 'Cordon',
        disabledReason: disabledReasonFor('operator'),
        onSelect: () => (isCordoned(node) ? uncordon : cordon).mutate(metadata.name),
      },
      {
        label: 'Drain…',
        disabledReason: disabledReasonFor('operator'),
        onSelect: () => setOpen({ action: 'drain', node }),
      },
      {
        label: status.isTrusted ? 'Revoke trust…' : 'Trust with backups…',
        disabledReason: status.isReplica ? 'A replica is always trusted.' : disabledReasonFor('admin'),
        onSelect: () => setOpen({ action: 'trust', node }),
      },
      labels.getAction(metadata),
      yaml.getAction(metadata.name),
      {
        label: 'Delete…',
        disabledReason: disabledReasonFor('admin'),
        isDanger: true,
        onSelect: () => setOpen({ action: 'remove', node }),
      },
    ];
    return actions.map((action) => ({ ...action, group: 'Node' }));
  };
  const Dialog = open && DIALOGS[open.action];
  return {
    getActions,
    failure: (
      <>
        <ComputeFailure failure={cordon.failure} errorTitle={`Failed to cordon node ${cordon.variables}`} />
        <ComputeFailure failure={uncordon.failure} errorTitle={`Failed to uncordon node ${uncordon.variables}`} />
      </>
    ),
    // An action on a node affects the VMs and backups of all projects, so its dialog must count all of them.
    dialog: (
      <ProjectScope value={null}>
        {open && Dialog && <Dialog node={open.node} onClose={() => setOpen(null)} />}
        {yaml.dialog}
        {labels.dialog}
      </ProjectScope>
    ),
  };
};
