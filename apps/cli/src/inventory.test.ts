// Tests `quorate export --ansible` against the daemon's API with fake VMs. The drill `guest-access` uses the real Ansible.

import { OPERATOR_TOKEN } from '@quorate/daemon/api/testing/fake-access';
import { fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { fakeVms } from '@quorate/daemon/api/testing/fake-vms';
import { servePublic } from '@quorate/daemon/api/testing/serve-public';
import { afterAll, expect, it } from 'vitest';
import { runCommand } from './testing/run-command';

const PAGES = [
  { metadata: { name: 'web', fullName: 'web', labels: { app: 'web', 'example.com/backup': '' } }, user: 'debian' },
  {
    metadata: {
      ...{ name: 'web', project: 'my-shop', fullName: 'web.my-shop' },
      labels: { app: 'web' },
      description: '{{ description }}',
    },
    user: '{{ user }}',
  },
] as const;
const vms = fakeVms(true);
const list: typeof vms.list = async (input, ...rest) => {
  const page = await vms.list({ ...input, search: 'web1' }, ...rest);
  const isFirst = input.cursor === undefined;
  const { metadata, user } = PAGES[isFirst ? 0 : 1];
  const items = page.items.map((vm) => ({
    ...vm,
    metadata: { ...vm.metadata, ...metadata },
    spec: { ...vm.spec, cloudInit: { user } },
  }));
  return { ...page, items, nextCursor: isFirst ? 'web' : null };
};
const served = await servePublic({ fake: fakeServices({ vms: { ...vms, list } }) });
afterAll(served.close);

const inventory = (...args: string[]) =>
  runCommand(['--endpoint', served.url, '--token', OPERATOR_TOKEN, 'inventory', ...args]);

it('groups the VMs of all pages by project, state and label, without tokens or templates', async () => {
  const { out } = await inventory('--all-projects', '--list');
  const { _meta, ...groups } = JSON.parse(out);
  const hosts = ['web.quorate', 'web.my-shop.quorate'];
  expect(groups).toEqual({
    project_default: { hosts: [hosts[0]] },
    project_my_shop: { hosts: [hosts[1]] },
    state_running: { hosts },
    label_app_web: { hosts },
    label_example_com_backup: { hosts: [hosts[0]] },
  });
  expect(Object.keys(_meta.hostvars)).toEqual(hosts);
  expect(out).not.toContain(OPERATOR_TOKEN);
  expect(out).not.toContain('{{');
});

it('prints the variables of one host, whose tunnel names the project', async () => {
  expect(JSON.parse((await inventory('--all-projects', '--host', 'web.quorate')).out)).toMatchObject({
    ansible_user: 'debian',
    ansible_ssh_common_args: expect.stringContaining('port-forward --stdio web.default %p --vm-id '),
  });
});

it('does not mix projects unless the user asks for that', async () => {
  expect(await inventory()).toMatchObject({ out: '', err: expect.stringContaining('--all-projects') });
});

it('prints an empty inventory if no VM matches', async () => {
  expect(JSON.parse((await inventory('--selector', 'app=none')).out)).toEqual({ _meta: { hostvars: {} } });
});
