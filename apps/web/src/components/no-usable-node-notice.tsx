import type { Node } from '@quorate/core/api/nodes';
import { acceptsNewVms } from '@quorate/core/nodes/node';
import { formatList } from '../lib/format';
import { pageLink } from '../lib/page-link';
import { getFullName } from '../lib/resources';
import { CopyBlock } from '../ui/copy-block';
import { Notice } from '../ui/notice';
import { Code, ENABLE_NODE_COMMAND, LINK_CLASSES } from './compute-components';
import { PageLink } from './page-link';

/** Explains why no node can run VMs and how to fix that. Renders nothing if a ready node has QEMU. */
export const NoUsableNodeNotice = ({ nodes }: { readonly nodes: readonly Node[] }) => {
  if (nodes.some(acceptsNewVms)) return null;
  const nodesWithoutQemu = nodes.filter(({ status }) => status.qemuVersion === null).map(getFullName);
  if (nodes.length === 0)
    return (
      <Notice tone="info" title="This cluster has no hosts to run VMs on">
        <CopyBlock label="Run VMs on this host" hint="run on the host to install QEMU" text={ENABLE_NODE_COMMAND} />
        <p>
          Alternatively,{' '}
          <PageLink href={pageLink('/add-host')} className={LINK_CLASSES}>
            add another host
          </PageLink>
          .
        </p>
        <p>
          If this is a local test cluster started with <Code>npm start</Code>, install QEMU with{' '}
          <Code>apt install --no-install-recommends qemu-system-x86 qemu-utils</Code> and start the cluster again. The
          Docker Compose test cluster cannot run VMs.
        </p>
      </Notice>
    );
  if (nodesWithoutQemu.length > 0)
    return (
      <Notice tone="warning" title={`QEMU is not installed on ${formatList(nodesWithoutQemu)}`}>
        <p>Hosts need QEMU to run VMs. This command installs QEMU and restarts Quorate.</p>
        <CopyBlock label="Command" hint="run on each of these hosts" text={ENABLE_NODE_COMMAND} />
      </Notice>
    );
  return (
    <Notice tone="warning" title="No host is ready to run VMs">
      <p>
        All hosts are unreachable or in maintenance. See{' '}
        <PageLink href={pageLink('/hosts')} className={LINK_CLASSES}>
          Hosts
        </PageLink>
        .
      </p>
    </Notice>
  );
};
