import type { Node } from '@quorate/core/api/nodes';
import { formatList } from '../lib/format';
import { CopyBlock } from '../ui/copy-block';
import { Notice } from '../ui/notice';
import { Code, ENABLE_NODE, LINK } from './compute-parts';
import { PageLink } from './page-link';

/** Why no machine can run anywhere, and what to do; nothing where one can. */
export const HostsLack = ({ nodes }: { readonly nodes: readonly Node[] }) => {
  if (nodes.some(({ state, qemuVersion }) => state === 'ready' && qemuVersion !== null)) return null;
  const bare = nodes.filter(({ qemuVersion }) => qemuVersion === null).map(({ name }) => name);
  if (nodes.length === 0)
    return (
      <Notice tone="info" title="Machines need a host, and there is none yet">
        <CopyBlock label="Run VMs on a replica" hint="on the replica's host; installs QEMU" text={ENABLE_NODE} />
        <p>
          Or{' '}
          <PageLink href="/hosts?new=1" className={LINK}>
            add another computer as a host
          </PageLink>
          , with one command.
        </p>
        <p>
          In the <Code>npm start</Code> lab, install QEMU with <Code>apt install --no-install-recommends qemu-system-x86 qemu-utils</Code> and start the lab
          again. The Compose lab does not run VMs.
        </p>
      </Notice>
    );
  if (bare.length > 0)
    return (
      <Notice tone="warning" title={`QEMU is not installed on ${formatList(bare)}`}>
        <p>VMs need QEMU. This command installs QEMU and restarts Quorate.</p>
        <CopyBlock label="Command" hint="on each of these hosts" text={ENABLE_NODE} />
      </Notice>
    );
  return (
    <Notice tone="warning" title="No host is ready">
      <p>
        Each is away or under maintenance: see{' '}
        <PageLink href="/hosts" className={LINK}>
          Hosts
        </PageLink>
        .
      </p>
    </Notice>
  );
};
