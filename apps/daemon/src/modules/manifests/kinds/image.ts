/** The manifest handler for images. The checksum identifies the content, so a different URL is not a change. */
import { isBuildName } from '@quorate/core/catalog/catalogs';
import { getLabelFields } from '@quorate/core/resources/metadata';
import { getLocalName, toFullName } from '@quorate/core/resources/names';
import { resolveReference } from '@quorate/core/resources/references';
import { getImageSpec, imageResource } from '../../resources/definitions/pool';
import { createVmsStore } from '../../resources/definitions/vm';
import { validateSource } from '../../storage/pools/image-sources';
import { getTinyImageRecord } from '../../storage/pools/ready-image';
import { describeMetadata, fieldError, type KindHandler, requireMutable } from '../kind-handler';
import { readWithActiveJobs } from './active-jobs';
import { atField, referTo } from './references';
import { createStandardHandler } from './standard';

const standard = createStandardHandler(imageResource);

export const imageHandler: KindHandler<'Image'> = {
  ...standard,
  uses: ['Node', 'StoragePool'],
  secretFields: ['url'],
  list: async (context) => {
    const images = await readWithActiveJobs(context, context.resources.of(imageResource), ({ value }) =>
      value.phase === 'ready' ? undefined : value.jobId,
    );
    const tiny = getTinyImageRecord();
    return [
      {
        name: tiny.name,
        project: tiny.project,
        ...getLabelFields(),
        spec: getImageSpec(tiny),
        isBuiltIn: true,
        isImplicit: true,
      },
      ...images.map(({ resource, jobId }) => ({
        ...describeMetadata(resource),
        spec: getImageSpec(resource.value),
        jobId,
        isImplicit: isBuildName(resource.name),
        isIncomplete: resource.value.phase !== 'ready' && jobId === undefined,
      })),
    ];
  },
  resolve: ({ project, spec, current }) => {
    if (current === undefined) return spec;
    const { sha256 = current.spec.sha256, sha512 = current.spec.sha512, file = current.spec.file } = spec;
    const hasChecksum = (spec.sha256 ?? spec.sha512) !== undefined;
    const vm = spec.vm ? toFullName(spec.vm, project) : current.spec.vm;
    return {
      ...current.spec,
      ...(hasChecksum ? { sha256, sha512 } : { file, vm }),
      isPublic: spec.isPublic || undefined,
      defaults: { ...current.spec.defaults, ...spec.defaults },
    };
  },
  toExport: ({ spec }) => (spec.vm === undefined ? spec : { ...spec, vm: getLocalName(spec.vm) }),
  references: ({ spec }) => [
    ...referTo('Node', spec.node, ['spec', 'node']),
    ...referTo('StoragePool', spec.pool, ['spec', 'pool']),
  ],
  create: async (image, context) => {
    const { project, spec } = image;
    atField(['spec'], () => validateSource(spec));
    const vm = atField(['spec', 'vm'], () => spec.vm && resolveReference(spec.vm, project));
    if (vm !== undefined && (await createVmsStore(context.resources).get(vm, context.signal)) === null)
      throw fieldError(['spec', 'vm'], 'must be a VM that exists before the manifest is applied');
    return (await standard.create(image, context)).map((step) => ({ ...step, path: ['spec'] }));
  },
  update: ({ name, spec, changes }) => {
    requireMutable(changes, ['isPublic']);
    const input = { name, spec: { isPublic: spec.isPublic ?? false } };
    return [{ procedure: 'images.update', input, path: ['spec', 'isPublic'] }];
  },
  remove: ({ name }) => [{ procedure: 'images.delete', input: { name, confirm: name }, destroysData: true }],
};
