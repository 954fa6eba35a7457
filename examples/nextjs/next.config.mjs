// Next.js would otherwise bundle separate copies of quorate for instrumentation.ts and for the routes.
export default { serverExternalPackages: ['quorate'] };
