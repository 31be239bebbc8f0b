import type { Node } from '@quorate/core/api/nodes';
import { formatList } from '../lib/format';
import { CopyBlock } from '../ui/copy-block';
import { Notice } from '../ui/notice';
import { Code, INSTALL_QEMU, LINK } from './compute-parts';
import { PageLink } from './page-link';

/** Why no machine can run anywhere, and what to do; nothing where one can. */
export const HostsLack = ({ nodes }: { readonly nodes: readonly Node[] }) => {
  if (nodes.some(({ state, qemuVersion }) => state === 'ready' && qemuVersion !== null)) return null;
  const bare = nodes.filter(({ qemuVersion }) => qemuVersion === null).map(({ name }) => name);
  if (nodes.length === 0)
    return (
      <Notice tone="info" title="Machines need a host, and there is none yet">
        <CopyBlock label="A host needs QEMU" hint="as root, on Debian and Ubuntu" text={INSTALL_QEMU} />
        <p className="pt-1">
          The lab of <Code>npm start</Code> needs no more than that, and a new start. An installed replica becomes a host with this in{' '}
          <Code>/etc/quorate/quorate.yaml</Code>, and a restart:
        </p>
        <CopyBlock label="Configuration" text={'node:\n  enabled: true'} />
        <p>
          Or{' '}
          <PageLink href="/hosts?new=1" className={LINK}>
            add another computer as a host
          </PageLink>
          , with one command.
        </p>
      </Notice>
    );
  if (bare.length > 0)
    return (
      <Notice tone="warning" title={`QEMU is not installed on ${formatList(bare)}`}>
        <p>It is what runs machines. Install it, then restart Quorate there.</p>
        <CopyBlock label="Command" hint="as root, on Debian and Ubuntu" text={INSTALL_QEMU} />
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
