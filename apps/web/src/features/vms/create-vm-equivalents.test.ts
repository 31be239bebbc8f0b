import { vmKind } from '@quorate/core/api/vms';
import { DOCUMENT_SCHEMAS } from '@quorate/core/manifests/documents';
import { parseManifestFiles } from '@quorate/core/manifests/parse';
import { describe, expect, it } from 'vitest';
import { toCreateCommand, toManifest } from './create-vm-equivalents';
import { createInitialDraft, NEW_NIC, toCreateVmInput } from './vm-draft';

const image = { name: 'debian', format: 'qcow2' } as const;
const SECRETS: Record<string, string> = {
  VM_PASSWORD: 'hunter2',
  VM_USER_DATA: '#cloud-config\ntoken: hunter3\n',
  VM_NETWORK_CONFIG: 'version: 2 # hunter4\n',
};
const input = toCreateVmInput(
  {
    ...createInitialDraft([image], [], 'shop'),
    password: SECRETS.VM_PASSWORD ?? '',
    userData: SECRETS.VM_USER_DATA ?? '',
    networkConfig: SECRETS.VM_NETWORK_CONFIG ?? '',
    labels: 'backup=true\ntier=1',
    disks: [{ image: 'data', sizeGib: '', pool: 'nas' }],
    nics: [
      { ...NEW_NIC, network: 'office', mac: '52:54:00:12:34:56', vlan: '20', securityGroups: true },
      { ...NEW_NIC, network: 'default.shop', forwards: '53:53/udp' },
    ],
    forwardSsh: true,
    start: false,
  },
  image,
);

describe('the equivalents of the Create VM form', () => {
  it('offers a valid manifest that describes the request once its secrets are supplied', () => {
    const text = toManifest(input, 'shop');
    expect(text).not.toContain('hunter');
    const secrets = { find: (name: string) => SECRETS[name], describeSource: () => '' };
    const { documents, problems } = parseManifestFiles([{ name: '', text }], secrets);
    expect(problems).toEqual([]);
    const { metadata, spec } = DOCUMENT_SCHEMAS.VM.parse(documents[0]?.value);
    expect(metadata).toEqual({ name: 'vm-1', project: 'shop', labels: { backup: 'true', tier: '1' } });
    const nics = spec.nics?.map((nic) => ({ forwards: [], ...nic }));
    const cloudInit = { sshKeys: [], ...spec.cloudInit };
    expect(spec.disks).toEqual([{ image: 'debian' }, { image: 'data', pool: 'nas' }]);
    expect({ ...spec, image: 'debian', disks: spec.disks?.with(0, {}), nics, cloudInit }).toEqual(
      vmKind.createSchema.parse(input).spec,
    );
  });

  it('offers a command that reads the secrets from files, and a second command for the forwards of another NIC', () => {
    expect(toCreateCommand(input, 'shop').replaceAll(' \\\n  ', ' ').split('\n')).toEqual([
      'quorate vm create vm-1.shop --project shop --image debian --cpus 1 --memory 1GiB --data-disk ,nas,image=data ' +
        '--network office,mac=52:54:00:12:34:56,vlan=20,security-groups=on --network default.shop --forward-ssh ' +
        '--label backup=true --label tier=1 --no-start --user quorate --network-config network-config.yaml ' +
        '--user-data user-data.yaml --password-stdin < password.txt &&',
      'quorate vm nic set vm-1.shop 1 --project shop --forward 53:53/udp',
    ]);
  });
});
