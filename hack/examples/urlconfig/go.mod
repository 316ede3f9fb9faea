module example.com/urlconfig

go 1.26.6

require warren.io/warren v0.0.0

// The path of your checkout of Warren.
replace warren.io/warren => ../../..
