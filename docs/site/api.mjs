/** Generates the API reference with TypeDoc, from the docstrings of the entry points in package.json. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  Application,
  Comment,
  Converter,
  DeclarationReflection,
  PageEvent,
  ReflectionKind,
  ReflectionType,
  TypeScript,
} from 'typedoc';
import { apiNavigationFile, pagesRoot, repositoryRoot, siteRoot } from './paths.mjs';

/** A public symbol of these kinds must have a docstring, or the build fails. */
const CALLABLE_KINDS = ['Function', 'Class', 'Method'];
const OTHER_KINDS = ['Variable', 'Interface', 'TypeAlias', 'Property', 'Accessor'];

/** The import specifier of each entry point, by source file. A file with two specifiers gets the first. */
function findEntryPoints() {
  const { name, exports } = JSON.parse(readFileSync(join(repositoryRoot, 'package.json'), 'utf8'));
  const entries = new Map();
  for (const [subpath, target] of Object.entries(exports)) {
    if (typeof target === 'string') continue;
    const source = join(repositoryRoot, target.default.default.replace(/^\.\/dist\/package\/(.*)\.js$/, '$1.ts'));
    if (!entries.has(source)) entries.set(source, name + subpath.slice(1));
  }
  return entries;
}

/**
 * TypeDoc shows the members of an object such as `kv` as `get: typeof get`, without signatures or docstrings. This
 * replaces those members with the functions that they refer to.
 */
function expandFunctionMembers(context, variable) {
  const { checker, converter, project } = context;
  const symbol = context.getSymbolFromReflection(variable);
  const type = checker.getTypeOfSymbol(symbol);
  const functionOf = ({ symbol: target } = {}) => (target?.flags & TypeScript.SymbolFlags.Function ? target : null);
  const members = type.getProperties().map((member) => [functionOf(checker.getTypeOfSymbol(member)), member]);
  if (members.every(([target]) => target === null)) return;

  for (const { declaration } of variable.type.types ?? [variable.type])
    if (declaration !== undefined) project.removeReflection(declaration);
  const literal = new DeclarationReflection('__type', ReflectionKind.TypeLiteral, variable);
  context.registerReflection(literal, undefined);
  variable.type = new ReflectionType(literal);
  const scope = context.withScope(variable).withScope(literal);
  scope.convertingClassOrInterface = true; // Functions become methods, which stay on the page of the object.
  for (const [target, member] of members) converter.convertSymbol(scope, target ?? member, member);

  // An object such as `cron` can also be called itself.
  const callable = functionOf(type.types?.[0]);
  if (callable === null) return;
  converter.convertSymbol(scope, callable, symbol);
  literal.children.at(-1).comment ??= new Comment([
    { kind: 'text', text: 'The description is at the top of this page.' },
  ]);
}

/** Names destructured parameters, and shows a docstring that several overloads share only once. */
function tidySignatures({ signatures = [] }) {
  const [first, ...others] = signatures;
  const textOf = ({ comment }) => Comment.combineDisplayParts(comment?.summary);
  for (const signature of others) {
    if (textOf(signature) !== '' && textOf(signature) === textOf(first))
      signature.comment = new Comment([{ kind: 'text', text: 'See the first signature.' }]);
  }
  for (const parameter of signatures.flatMap(({ parameters = [] }) => parameters))
    if (parameter.name === '__namedParameters') parameter.name = parameter.flags.isRest ? 'args' : 'options';
}

async function convert(options) {
  const entries = findEntryPoints();
  const app = await Application.bootstrapWithPlugins({
    name: 'API reference',
    entryPoints: [...entries.keys()],
    tsconfig: join(siteRoot, 'tsconfig.json'),
    plugin: ['typedoc-plugin-markdown'],
    logLevel: 'Warn',
    readme: 'none',
    // `npm run build` checks the types, with the project's own compiler.
    skipErrorChecking: true,
    disableSources: true,
    excludeExternals: true,
    excludeInternal: true,
    sortEntryPoints: false,
    groupOrder: ['Functions', 'Variables', 'Namespaces', 'Classes', 'Interfaces', '*'],
    out: join(pagesRoot, 'api'),
    navigationJson: apiNavigationFile,
    entryFileName: 'index',
    hidePageHeader: true,
    sanitizeComments: true,
    useCodeBlocks: true,
    expandParameters: true,
    indexFormat: 'list',
    parametersFormat: 'table',
    tableColumnSettings: { hideSources: true },
    pageTitleTemplates: { member: ({ rawName }) => rawName.replace(/<.*/s, '') },
    ...options,
  });
  app.converter.on(Converter.EVENT_CREATE_DECLARATION, (context, reflection) => {
    if (reflection.kindOf(ReflectionKind.Variable)) expandFunctionMembers(context, reflection);
    if (reflection.parent !== context.project) return;
    const file = context.getSymbolFromReflection(reflection)?.declarations?.[0]?.fileName;
    reflection.name = entries.get(file) ?? reflection.name;
  });
  const project = await app.convert();
  if (project === undefined) throw new Error('TypeDoc could not read the sources. See the messages above.');
  for (const reflection of Object.values(project.reflections)) tidySignatures(reflection);
  return { app, project };
}

export async function generateApi() {
  const { app, project } = await convert({
    validation: { notExported: false, notDocumented: true },
    requiredToBeDocumented: CALLABLE_KINDS,
  });
  app.validate(project);
  // Docstrings refer to the guides by their paths in the repository.
  app.renderer.on(PageEvent.END, (page) => {
    page.contents = page.contents.replaceAll(/(?<=[ (])docs(\/[\w/-]+\.md)/g, '[$&]($1)');
  });
  await app.generateOutputs(project);
  if (app.logger.hasErrors() || app.logger.hasWarnings())
    throw new Error('TypeDoc found problems in the docstrings. See the messages above.');
}

export async function listUndocumented() {
  const { app, project } = await convert({
    validation: { notExported: false, invalidLink: false, notDocumented: true },
    requiredToBeDocumented: [...CALLABLE_KINDS, ...OTHER_KINDS],
  });
  const lines = [];
  app.logger.validationWarning = (message) => lines.push(message.replace(/,? does not have any documentation.*/, ''));
  app.validate(project);
  return lines.sort((a, b) => a.localeCompare(b));
}
