/**
 * Parses an OVF descriptor or a libvirt domain into a simple tree. Names are lowercased and lose their prefix, because
 * the versions of OVF differ in their namespaces and in spellings such as `InstanceId` and `InstanceID`.
 *
 * The `get…` functions only look at a value. The `take…` functions also record that the import carries the value over.
 * `listUnconsumed` reports everything else, so a reader cannot drop a setting without listing it.
 */
import { parseXml, XmlDocumentType, XmlElement, XmlText } from '@rgrove/parse-xml';
import { toSafeText } from './source-text';

export type XmlNode = {
  readonly name: string;
  /** The name as the document spells it. */
  readonly sourceName: string;
  readonly attributes: ReadonlyMap<string, string>;
  readonly children: readonly XmlNode[];
  /** The element's own text, without that of its children. */
  readonly text: string;
  /** The names of the consumed attributes, and the marks below. */
  readonly consumed: Set<string>;
};

/** How a format presents its elements in the list of what is not carried over. */
export type XmlListing = {
  /** True for an element whose children each get an entry. */
  readonly isContainer: (node: XmlNode) => boolean;
  /** Returns values that distinguish an element from others with its name. They must never be secret. */
  readonly identify: (node: XmlNode) => readonly string[];
};

const MAX_DEPTH = 32;
/** No attribute can have these names. */
const MARKS = { element: '#element', text: '#text', subtree: '#subtree' };
/** These attributes belong to the XML syntax, and do not describe a VM. */
const SYNTAX_ATTRIBUTE = /^(xmlns|xml|xsi)(:|$)/;

const toLocalName = (name: string): string => name.slice(name.indexOf(':') + 1).toLowerCase();

const toNode = (element: XmlElement, depth: number, invalid: (problem: string) => Error): XmlNode => {
  if (depth > MAX_DEPTH) throw invalid(`is nested more than ${MAX_DEPTH} levels deep`);
  const all = Object.entries(element.attributes);
  // A later entry replaces an earlier one. The reversal lets `ovf:id` win over a following `vmw:id`.
  const entries = all
    .filter(([name]) => !SYNTAX_ATTRIBUTE.test(name))
    .sort(([a], [b]) => Number(b.startsWith('ovf:')) - Number(a.startsWith('ovf:')))
    .reverse();
  const name = toLocalName(element.name);
  // Before OVF 1.0, `<DiskSection>` was written as `<Section xsi:type="ovf:DiskSection_Type">`.
  const type = /^(section|content)$/.test(name) ? all.find(([key]) => toLocalName(key) === 'type')?.[1] : undefined;
  const sourceName = type?.replace(/_type$/i, '') ?? element.name;
  return {
    name: toLocalName(sourceName),
    sourceName,
    attributes: new Map(entries.map(([key, value]) => [toLocalName(key), value.trim()])),
    children: element.children.flatMap((child) =>
      child instanceof XmlElement ? [toNode(child, depth + 1, invalid)] : [],
    ),
    text: element.children
      .map((child) => (child instanceof XmlText ? child.text : ''))
      .join('')
      .trim(),
    consumed: new Set(),
  };
};

const parseDocument = (text: string, invalid: (problem: string) => Error) => {
  try {
    return parseXml(text, { preserveDocumentType: true });
  } catch (error) {
    // The following lines of the message quote the document, which can contain a password.
    const [reason = ''] = error instanceof Error ? error.message.split('\n') : [];
    throw invalid(`is not valid XML: ${toSafeText(reason)}`);
  }
};

/**
 * Returns the root element. The parser never loads a DTD and expands only the entities that XML predefines.
 *
 * @param invalid - Builds the error for malformed XML from a phrase such as "is not valid XML".
 */
export const parseXmlTree = (text: string, invalid: (problem: string) => Error): XmlNode => {
  const { root, children } = parseDocument(text.trimStart(), invalid);
  if (root === null || children.some((child) => child instanceof XmlDocumentType))
    throw invalid('must not have a document type declaration');
  return toNode(root, 0, invalid);
};

/** Returns the elements at a path of names below `node`. */
export const findAll = (node: XmlNode | undefined, ...path: readonly string[]): readonly XmlNode[] =>
  path.reduce<readonly XmlNode[]>(
    (nodes, name) => nodes.flatMap(({ children }) => children.filter((child) => child.name === name)),
    node === undefined ? [] : [node],
  );

/** Returns the first element at a path of names below `node`. */
export const find = (node: XmlNode | undefined, ...path: readonly string[]): XmlNode | undefined =>
  findAll(node, ...path)[0];

/** Returns the text of the first element at a path, or an empty string. */
export const getText = (node: XmlNode | undefined, ...path: readonly string[]): string =>
  find(node, ...path)?.text ?? '';

/** Returns the value of an attribute, or an empty string. */
export const getAttribute = (node: XmlNode | undefined, name: string): string => node?.attributes.get(name) ?? '';

/** Returns true for the values that exporters use for "true". */
export const isTrue = (value: string | undefined): boolean => /^(true|1)$/i.test(value ?? '');

/** Consumes the first element at a path and returns its text. Its attributes and children are not consumed. */
export const takeText = (node: XmlNode | undefined, ...path: readonly string[]): string => {
  find(node, ...path)?.consumed.add(MARKS.text);
  return getText(node, ...path);
};

/** Consumes an attribute and returns its value. */
export const takeAttribute = (node: XmlNode | undefined, name: string): string => {
  node?.consumed.add(name);
  return getAttribute(node, name);
};

/** Consumes an element, and those of its attributes whose values match their patterns. */
export const take = (node: XmlNode | undefined, patterns: Readonly<Record<string, RegExp>> = {}): void => {
  node?.consumed.add(MARKS.element);
  for (const [name, pattern] of Object.entries(patterns))
    if (pattern.test(getAttribute(node, name))) node?.consumed.add(name);
};

/** Consumes elements with everything in them. Use it only where no content can be a setting of the VM. */
export const takeSubtrees = (nodes: readonly XmlNode[]): void => {
  for (const node of nodes) node.consumed.add(MARKS.subtree);
};

const isTouched = (node: XmlNode): boolean => node.consumed.size > 0 || node.children.some(isTouched);

const describe = (node: XmlNode, { identify }: XmlListing): string => {
  const details = [...new Set(identify(node))].flatMap((value) => toSafeText(value, 60) || []);
  return toSafeText(node.sourceName, 60) + (details.length === 0 ? '' : ` (${details.join(', ')})`);
};

const listOwnRemains = ({ attributes, consumed, text }: XmlNode): string[] => [
  ...[...attributes.keys()].reverse().flatMap((name) => (consumed.has(name) ? [] : toSafeText(name, 60))),
  ...(text === '' || consumed.has(MARKS.text) ? [] : ['text']),
];

const listRemains = (node: XmlNode, listing: XmlListing): string[] => {
  if (node.consumed.has(MARKS.subtree)) return [];
  const listChild = (child: XmlNode): string[] =>
    isTouched(child)
      ? listRemains(child, listing).map((entry) => `${toSafeText(child.sourceName, 60)} ${entry}`)
      : [describe(child, listing)];
  return [...listOwnRemains(node), ...node.children.flatMap(listChild)];
};

/**
 * Lists what no `take…` function has consumed. An entry is a whole element, such as "sound (ich9)", or the rest of a
 * partly consumed element, such as "disk (vda): driver cache". Values appear only through `identify`.
 */
export const listUnconsumed = (node: XmlNode, listing: XmlListing): string[] => {
  if (node.consumed.has(MARKS.subtree)) return [];
  const isContainer = listing.isContainer(node);
  if (!isContainer && !isTouched(node)) return [describe(node, listing)];
  const remains = [...new Set(isContainer ? listOwnRemains(node) : listRemains(node, listing))];
  return [
    ...(remains.length === 0 ? [] : [`${describe(node, listing)}: ${remains.join(', ')}`]),
    ...(isContainer ? node.children.flatMap((child) => listUnconsumed(child, listing)) : []),
  ];
};
