/** The manifest handler for images. The checksum identifies the content, so a different URL is not a change. */
import { TINY_IMAGE } from '@quorate/core/api/images';
import { isBuildName } from '@quorate/core/catalog/catalogs';
import type { ManifestSpec } from '@quorate/core/manifests/documents';
import { toBytes, toSize } from '@quorate/core/manifests/size';
import { getLabelFields } from '@quorate/core/resources/metadata';
import { getLocalName, getProjectOf } from '@quorate/core/resources/names';
import { resolveReference } from '@quorate/core/resources/references';
import { createPoolsStore, type ImageRecord } from '../../compute/definitions/pool';
import { createVmsStore } from '../../compute/definitions/vm';
import { validateSource } from '../../compute/pools/image-sources';
import { describeMetadata, fieldError, type KindHandler, requireMutable } from '../kind-handler';
import { readWithActiveJobs } from './active-jobs';
import { atField, referTo } from './references';

const toSource = ({ disk, url, file, range, sha256, sha512, declaredFormat }: ImageRecord): ManifestSpec<'Image'> => {
  if (disk !== undefined) return { vm: getLocalName(disk.vm) };
  const location = url === null ? { file: file ?? undefined, offset: range?.offset, length: range?.length } : { url };
  return { ...location, sha256: sha256 ?? undefined, sha512, format: declaredFormat };
};

const toSpec = (record: ImageRecord): ManifestSpec<'Image'> => {
  const { memoryBytes, diskBytes, ...settings } = record.defaults ?? {};
  const defaults = record.defaults && { ...settings, memory: toSize(memoryBytes), diskSize: toSize(diskBytes) };
  return { ...toSource(record), isPublic: record.isPublic || undefined, defaults };
};

/** Converts the defaults in a document to those of the API. */
export const toImageDefaults = ({ memory, diskSize, ...settings }: ManifestSpec<'Image'>['defaults'] = {}) => ({
  ...settings,
  memoryBytes: toBytes(memory),
  diskBytes: toBytes(diskSize),
});

export const imageHandler: KindHandler<'Image'> = {
  readProcedure: 'images.get',
  labelProcedure: 'resources.images.update',
  uses: ['Node', 'StoragePool'],
  secretFields: ['url'],
  list: async (context) => {
    const images = await readWithActiveJobs(context, createPoolsStore(context.resources).images, ({ value }) =>
      value.phase === 'ready' ? undefined : value.jobId,
    );
    return [
      { name: TINY_IMAGE, ...getLabelFields(), spec: {}, isBuiltIn: true, isImplicit: true },
      ...images.map(({ resource, jobId }) => ({
        ...describeMetadata(resource),
        spec: toSpec(resource.value),
        jobId,
        isImplicit: isBuildName(resource.name),
        isIncomplete: resource.value.phase !== 'ready' && jobId === undefined,
      })),
    ];
  },
  resolve: ({ spec, current }) => {
    if (current === undefined) return spec;
    const { sha256 = current.spec.sha256, sha512 = current.spec.sha512, file = current.spec.file } = spec;
    const hasChecksum = (spec.sha256 ?? spec.sha512) !== undefined;
    return {
      ...current.spec,
      ...(hasChecksum ? { sha256, sha512 } : { file, vm: spec.vm ? getLocalName(spec.vm) : current.spec.vm }),
      isPublic: spec.isPublic || undefined,
      defaults: { ...current.spec.defaults, ...spec.defaults },
    };
  },
  references: ({ spec }) => [
    ...referTo('Node', spec.node, ['spec', 'node']),
    ...referTo('StoragePool', spec.pool, ['spec', 'pool']),
  ],
  create: async ({ name, spec }, { resources, signal }) => {
    const input = { name, ...spec, defaults: spec.defaults && toImageDefaults(spec.defaults) };
    atField(['spec'], () => validateSource(input));
    const vm = atField(['spec', 'vm'], () => spec.vm && resolveReference(spec.vm, getProjectOf(name, 'image')));
    if (vm !== undefined && (await createVmsStore(resources).get(vm, signal)) === null)
      throw fieldError(['spec', 'vm'], 'must be a VM that exists before the manifest is applied');
    return [{ procedure: 'images.add', input, path: ['spec'] }];
  },
  update: ({ name, spec, changes }) => {
    requireMutable(changes, ['isPublic']);
    return [
      { procedure: 'images.update', input: { name, isPublic: spec.isPublic ?? false }, path: ['spec', 'isPublic'] },
    ];
  },
  remove: ({ name }) => [{ procedure: 'images.delete', input: { name, confirm: name }, destroysData: true }],
};
